// The benchmark's bank as an application of CometBFT. Its accounts are in IAVL, the hashed store of the Cosmos SDK.
//
// It takes an empty folder for the store and the path of its socket. It prints a line once it listens, and ends
// with its standard input.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"

	"github.com/cometbft/cometbft/abci/server"
	abci "github.com/cometbft/cometbft/abci/types"
	"github.com/cosmos/iavl"
	"github.com/cosmos/iavl/db"
)

// The tree of a million accounts fits this cache whole.
const cachedNodes = 2_000_000

const codeRefused = 1

// The server calls one method at a time, so the application needs no lock.
type application struct {
	abci.BaseApplication
	tree *iavl.MutableTree
}

// run turns a refusal into a result. An error of the store stays an error, and stops the node.
func (app *application) run(command []byte, isRead bool) (*abci.ExecTxResult, error) {
	answer, err := Bank{app.tree}.Handle(string(command), isRead)
	var refusal Refusal
	if errors.As(err, &refusal) {
		return &abci.ExecTxResult{Code: codeRefused, Log: refusal.Error()}, nil
	}
	return &abci.ExecTxResult{Data: []byte(answer)}, err
}

func (app *application) FinalizeBlock(_ context.Context, request *abci.RequestFinalizeBlock) (*abci.ResponseFinalizeBlock, error) {
	response := &abci.ResponseFinalizeBlock{}
	for _, transaction := range request.Txs {
		result, err := app.run(transaction, false)
		if err != nil {
			return nil, err
		}
		response.TxResults = append(response.TxResults, result)
	}
	response.AppHash = app.tree.WorkingHash()
	return response, nil
}

func (app *application) Commit(context.Context, *abci.RequestCommit) (*abci.ResponseCommit, error) {
	if _, _, err := app.tree.SaveVersion(); err != nil {
		return nil, err
	}
	return &abci.ResponseCommit{}, nil
}

func (app *application) Query(_ context.Context, request *abci.RequestQuery) (*abci.ResponseQuery, error) {
	result, err := app.run(request.Data, true)
	return &abci.ResponseQuery{Code: result.Code, Log: result.Log, Value: result.Data}, err
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: bank FOLDER SOCKET")
	}
	disk, err := db.NewGoLevelDB("accounts", os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	app := &application{tree: iavl.NewMutableTree(disk, cachedNodes, false, iavl.NewNopLogger())}
	// Loading turns on IAVL's index of the newest values, which answers a read without a walk through the tree.
	if _, err := app.tree.Load(); err != nil {
		log.Fatal(err)
	}
	if err := server.NewSocketServer("unix://"+os.Args[2], app).Start(); err != nil {
		log.Fatal(err)
	}
	fmt.Println("listening")
	_, _ = io.Copy(io.Discard, os.Stdin)
}
