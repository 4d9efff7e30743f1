package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// Store is what the bank needs of IAVL. This file imports no module, so that the project's lint can vet it.
type Store interface {
	Get(key []byte) ([]byte, error)
	Set(key, value []byte) (bool, error)
}

// Refusal is an error of the user. Every other error is one of the store.
type Refusal string

func (refusal Refusal) Error() string { return string(refusal) }

const noAccount = Refusal("no such account")

// Bank takes the commands that test/helpers/bank.ts describes.
type Bank struct{ store Store }

func encode(number int64) []byte { return binary.BigEndian.AppendUint64(nil, uint64(number)) }

func (bank Bank) balanceOf(account int64) (int64, error) {
	value, err := bank.store.Get(encode(account))
	if err != nil {
		return 0, err
	}
	if value == nil {
		return 0, noAccount
	}
	return int64(binary.BigEndian.Uint64(value)), nil
}

func (bank Bank) setBalance(account, balance int64) error {
	_, err := bank.store.Set(encode(account), encode(balance))
	return err
}

// pay refuses before it writes, because nothing takes a write back.
func (bank Bank) pay(from, to, amount int64) (int64, error) {
	source, err := bank.balanceOf(from)
	if err != nil {
		return 0, err
	}
	target, err := bank.balanceOf(to)
	if err != nil {
		return 0, err
	}
	left := source - amount
	if left < 0 {
		return 0, Refusal("not enough money")
	}
	if from == to {
		target = left
	}
	return left, errors.Join(bank.setBalance(from, left), bank.setBalance(to, target+amount))
}

func (bank Bank) open(first, end, amount int64) error {
	for account := first; account < end; account++ {
		if err := bank.setBalance(account, amount); err != nil {
			return err
		}
	}
	return nil
}

func (bank Bank) sum(first, end int64) (count, total int64, err error) {
	for account := first; account < end; account++ {
		balance, err := bank.balanceOf(account)
		if err == nil {
			count, total = count+1, total+balance
		} else if err != noAccount {
			return 0, 0, err
		}
	}
	return count, total, nil
}

// Handle answers a command in JSON. It ignores all from a # on, with which a user makes equal commands differ:
// CometBFT drops a transaction that it has seen before.
func (bank Bank) Handle(text string, isRead bool) (string, error) {
	text, _, _ = strings.Cut(text, "#")
	command, rest, _ := strings.Cut(text, " ")
	var numbers []int64
	for _, word := range strings.Fields(rest) {
		number, err := strconv.ParseInt(word, 10, 64)
		if err != nil {
			return "", Refusal("not a number")
		}
		numbers = append(numbers, number)
	}
	switch {
	case command == "pay" && len(numbers) == 3 && !isRead:
		left, err := bank.pay(numbers[0], numbers[1], numbers[2])
		return strconv.FormatInt(left, 10), err
	case command == "get" && len(numbers) == 1:
		balance, err := bank.balanceOf(numbers[0])
		return strconv.FormatInt(balance, 10), err
	case command == "open" && len(numbers) == 3 && !isRead:
		return strconv.FormatInt(numbers[1]-numbers[0], 10), bank.open(numbers[0], numbers[1], numbers[2])
	case command == "sum" && len(numbers) == 2:
		count, total, err := bank.sum(numbers[0], numbers[1])
		return fmt.Sprintf("[%d,%d]", count, total), err
	}
	return "", Refusal("no such command")
}
