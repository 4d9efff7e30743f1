// The server of app.py on the pool of database/sql. The build adds a file that imports the driver.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"hash/crc32"
	"log"
	"net"
	"net/http"
	"os"
	"path"
	"strconv"
	"strings"
)

var (
	db       *sql.DB
	poolSize int
	ctx      = context.Background()
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// borrow takes a connection while others are in use, as they are when requests overlap.
func borrow(others int) *sql.Conn {
	for held := 0; held < others%poolSize; held++ {
		defer must(db.Conn(ctx)).Close()
	}
	return must(db.Conn(ctx))
}

func list(conn *sql.Conn) string {
	defer conn.Close()
	rows := must(conn.QueryContext(ctx, "SELECT key, value FROM item ORDER BY key"))
	defer rows.Close()
	var items []string
	for rows.Next() {
		var key int
		var value []byte
		must(0, rows.Scan(&key, &value))
		items = append(items, fmt.Sprintf("%d:%d:%08x", key, len(value), crc32.ChecksumIEEE(value)))
	}
	return must(strings.Join(items, " "), rows.Err())
}

func answer(request *http.Request) (int, string) {
	action := path.Base(request.URL.Path)
	number := func(name string) int {
		value, _ := strconv.Atoi(request.URL.Query().Get(name))
		return value
	}
	seen := list(borrow(number("look")))
	if action == "list" || action == "flush" {
		return 200, seen
	}
	conn := borrow(number("via"))
	defer conn.Close()
	if action == "tidy" {
		must(conn.ExecContext(ctx, "VACUUM; PRAGMA wal_checkpoint(TRUNCATE)"))
		return 200, seen
	}
	tx := must(conn.BeginTx(ctx, nil))
	defer tx.Rollback()
	var serial int
	must(0, tx.QueryRow("SELECT 1 + coalesce((SELECT value FROM item WHERE key = 0), 0)").Scan(&serial))
	value := strings.Repeat(fmt.Sprintf("%d,", number("tag")), number("size"))[:number("size")]
	must(tx.Exec("REPLACE INTO item VALUES (0, ?), (?, ?)", serial, number("key"), value))
	must(tx.Exec("DELETE FROM item WHERE value = ''"))
	if action != "rollback" && action != "abort" {
		must(0, tx.Commit())
	}
	switch action {
	case "abort", "crash":
		os.Exit(1)
	case "flood":
		return 200, strings.Repeat("x", 7_000_000)
	}
	return map[string]int{"put": 200, "rollback": 409, "error": 500}[action], fmt.Sprintf("%d after %s", serial, seen)
}

func serve(response http.ResponseWriter, request *http.Request) {
	defer func() {
		if failure := recover(); failure != nil {
			http.Error(response, fmt.Sprint(failure), 501)
		}
	}()
	status, text := answer(request)
	response.Header().Set("X-Readonly", request.Header.Get("Hp-Readonly"))
	response.WriteHeader(status)
	fmt.Fprint(response, text)
}

func main() {
	settings := map[string]string{}
	for _, word := range os.Args[2:] {
		name, value, _ := strings.Cut(word, "=")
		settings[name] = value
	}
	poolSize = must(strconv.Atoi(settings["pool"]))
	db = must(sql.Open("sqlite3", "app.db?_journal_mode="+settings["journal"]))
	db.SetMaxIdleConns(poolSize)
	must(db.Exec("CREATE TABLE IF NOT EXISTS item(key INTEGER PRIMARY KEY, value TEXT)"))
	must(db.Exec("CREATE INDEX IF NOT EXISTS by_value ON item(substr(value, 1, 40))"))
	network, address := "tcp", "127.0.0.1:"+settings["port"]
	// Without a sandbox, the adapter reaches a server in Go only by this socket.
	if socket := os.Getenv("HP_SOCKET"); socket != "" {
		network, address = "unix", socket
	}
	log.Fatal(http.Serve(must(net.Listen(network, address)), http.HandlerFunc(serve)))
}
