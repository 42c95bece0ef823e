// Judges a history of `apexkv-chaos run --history FILE` with Porcupine: porcupine FILE.
// It prints the number of operations, and Ok, Illegal, or Unknown if the time has run out.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"maps"
	"math"
	"os"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"
)

const timeLimit = 5 * time.Minute

type operation struct {
	Key        string
	Invoked    int64
	Returned   *int64
	Call       string
	Parameters struct {
		Value    string
		Expected uint64
	}
	Answer *answer
}

// At most one of these fields is set, except that a version may accompany a value that was found.
type answer struct {
	Written, Deleted, Conflict, Version *uint64
	Found                               *string
	Word                                string
}

func (a *answer) UnmarshalJSON(text []byte) error {
	if text[0] == '"' {
		return json.Unmarshal(text, &a.Word)
	}
	type fields answer
	return json.Unmarshal(text, (*fields)(a))
}

// A register is the state of a key. After a write without an answer, version is only a lower bound.
type register struct {
	exists    bool
	value     string
	version   uint64
	isAtLeast bool
}

// at returns the register, given that it has this version. An absent key has version 0.
func (r register) at(version uint64) (register, bool) {
	if version == 0 || !r.exists {
		return r, version == 0 && !r.exists
	}
	fits := version == r.version || (r.isAtLeast && version > r.version)
	return register{exists: true, value: r.value, version: version}, fits
}

// changed returns the register after the write of an operation. Without an answer, version is nil.
func (r register) changed(op operation, version *uint64) (register, bool) {
	isPossible := r.exists || op.Call != "DEL"
	if op.Call == "CAS" {
		r, isPossible = r.at(op.Parameters.Expected)
	}
	next := register{exists: op.Call != "DEL", value: op.Parameters.Value, version: r.version + 1, isAtLeast: true}
	if version == nil {
		return next, isPossible
	}
	next.version = *version
	next.isAtLeast = false
	return next, isPossible && *version > r.version
}

func (r register) after(op operation) (register, bool) {
	switch answer := op.Answer; {
	case answer == nil:
		// It never returns, so an operation without an effect fits after all others.
		if next, isPossible := r.changed(op, nil); isPossible {
			return next, true
		}
		return r, true
	case answer.Written != nil && (op.Call == "SET" || op.Call == "CAS"):
		return r.changed(op, answer.Written)
	case answer.Deleted != nil && op.Call == "DEL":
		return r.changed(op, answer.Deleted)
	case answer.Conflict != nil && op.Call == "CAS" && *answer.Conflict != op.Parameters.Expected:
		return r.at(*answer.Conflict)
	case answer.Found != nil && op.Call == "GET" && r.exists && r.value == *answer.Found:
		if answer.Version == nil {
			return r, true
		}
		return r.at(*answer.Version)
	default:
		return r, answer.Word == "absent" && (op.Call == "GET" || op.Call == "DEL") && !r.exists
	}
}

var model = porcupine.Model{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		byKey := map[string][]porcupine.Operation{}
		for _, entry := range history {
			key := entry.Input.(operation).Key
			byKey[key] = append(byKey[key], entry)
		}
		return slices.Collect(maps.Values(byKey))
	},
	Init: func() any { return register{} },
	Step: func(state, input, _ any) (bool, any) {
		next, isPossible := state.(register).after(input.(operation))
		return isPossible, next
	},
}

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: porcupine FILE")
	}
	file, err := os.Open(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	var history []porcupine.Operation
	for lines := json.NewDecoder(file); lines.More(); {
		var op operation
		if err := lines.Decode(&op); err != nil {
			log.Fatal(err)
		}
		isRefused := op.Answer != nil && op.Answer.Word == "refused"
		if isRefused || (op.Answer == nil && op.Call == "GET") {
			continue
		}
		returned := int64(math.MaxInt64)
		if op.Returned != nil {
			returned = *op.Returned
		}
		history = append(history, porcupine.Operation{Input: op, Call: op.Invoked, Return: returned})
	}
	fmt.Println(len(history), porcupine.CheckOperationsTimeout(model, history, timeLimit))
}
