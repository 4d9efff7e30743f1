// The benchmark's bank as an application of CometBFT. Its accounts are in IAVL, the hashed store of the Cosmos SDK.
//
// It takes an empty folder for the store and the path of its socket. It prints a line once it listens, and ends with
// its standard input.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"runtime/debug"
	"strings"

	"github.com/cometbft/cometbft/abci/server"
	abci "github.com/cometbft/cometbft/abci/types"
	"github.com/cosmos/iavl"
	"github.com/cosmos/iavl/db"
	"github.com/syndtr/goleveldb/leveldb/filter"
	"github.com/syndtr/goleveldb/leveldb/opt"
)

// The tree of a million accounts fits this cache whole.
const cachedNodes = 2_000_000

// Each transfer copies about 20 nodes of the tree, and the cache keeps the old ones. With Go's defaults, marking that
// growing heap takes two fifths of the CPU time, in bursts, and also every two minutes of a frozen process. So the
// collector runs only at this size.
const heapBytes = 1536 << 20

// With LevelDB's default of 4 MiB, compaction takes more time the more versions there are.
const writeBufferBytes = 64 << 20

const codeRefused = 1

// The server calls one method at a time, so the application needs no lock.
type application struct {
	abci.BaseApplication
	tree     *iavl.MutableTree
	verifier *Verifier
}

// resultOf turns a refusal into a result. An error of the store stays an error, and stops the node.
func resultOf(answer string, err error) (*abci.ExecTxResult, error) {
	var refusal Refusal
	if errors.As(err, &refusal) {
		return &abci.ExecTxResult{Code: codeRefused, Log: refusal.Error()}, nil
	}
	return &abci.ExecTxResult{Data: []byte(answer)}, err
}

// run takes a command on each line, so that transfers can share a signature. A refusal ends the transaction.
func (app *application) run(transaction []byte) (string, error) {
	text, err := app.verifier.Open(transaction)
	if err != nil {
		return "", err
	}
	var answers []string
	for _, command := range strings.Split(string(text), "\n") {
		answer, err := Bank{app.tree}.Handle(command, false)
		if err != nil {
			return "", err
		}
		answers = append(answers, answer)
	}
	return strings.Join(answers, "\n"), nil
}

// Info tells a node that has started again where to go on. It drops a block that was executed but not committed.
func (app *application) Info(context.Context, *abci.RequestInfo) (*abci.ResponseInfo, error) {
	app.tree.Rollback()
	if app.tree.Version() == 0 {
		return &abci.ResponseInfo{}, nil
	}
	return &abci.ResponseInfo{LastBlockHeight: app.tree.Version(), LastBlockAppHash: app.tree.Hash()}, nil
}

func (app *application) CheckTx(_ context.Context, request *abci.RequestCheckTx) (*abci.ResponseCheckTx, error) {
	result, err := resultOf("", app.verifier.Admit(request.Tx))
	return &abci.ResponseCheckTx{Code: result.Code, Log: result.Log}, err
}

func (app *application) FinalizeBlock(_ context.Context, request *abci.RequestFinalizeBlock) (*abci.ResponseFinalizeBlock, error) {
	response := &abci.ResponseFinalizeBlock{}
	for _, transaction := range request.Txs {
		result, err := resultOf(app.run(transaction))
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
	result, err := resultOf(Bank{app.tree}.Handle(string(request.Data), true))
	return &abci.ResponseQuery{Code: result.Code, Log: result.Log, Value: result.Data}, err
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: bank FOLDER SOCKET")
	}
	debug.SetGCPercent(-1)
	debug.SetMemoryLimit(heapBytes)
	options := &opt.Options{Filter: filter.NewBloomFilter(10), WriteBuffer: writeBufferBytes}
	disk, err := db.NewGoLevelDBWithOpts("accounts", os.Args[1], options)
	if err != nil {
		log.Fatal(err)
	}
	app := &application{tree: iavl.NewMutableTree(disk, cachedNodes, false, iavl.NewNopLogger()), verifier: NewVerifier()}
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
