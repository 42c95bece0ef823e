// Small applications that check their own results: applications asynq|go-redis|rueidis|etcd.
// applications.py describes their environment and their output.
package main

import (
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

const (
	patience = 60 * time.Second
	holdTime = 100 * time.Millisecond
	pause    = 20 * time.Millisecond
	// The timeout that the manual recommends.
	longTimeout = 35 * time.Second
)

var (
	redisURL       = os.Getenv("REDIS_URL")
	followsRecipes = os.Getenv("FOLLOWS_RECIPES") != ""
)

// A check is repeated with a rising number, which gives each round its own keys.
type checks map[string]func(round int) error

func main() {
	applications := map[string]func() checks{"asynq": asynqChecks, "go-redis": goRedisChecks, "rueidis": rueidisChecks, "etcd": etcdChecks}
	if len(os.Args) != 2 || applications[os.Args[1]] == nil {
		log.Fatal("usage: applications asynq|go-redis|rueidis|etcd")
	}
	var mustStop atomic.Bool
	var running sync.WaitGroup
	all := applications[os.Args[1]]()
	for name := range all {
		fmt.Println("check", name)
	}
	for name, check := range all {
		running.Go(func() {
			for round := 1; !mustStop.Load(); round++ {
				if err := check(round); err != nil {
					fmt.Printf("error %s: %q\n", name, err.Error())
				} else {
					fmt.Println("round", name)
				}
				time.Sleep(pause)
			}
		})
	}
	must(io.Copy(io.Discard, os.Stdin))
	mustStop.Store(true)
	running.Wait()
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// expect reports a wrong result, which is worse than an error.
func expect(holds bool, format string, arguments ...any) {
	if !holds {
		fmt.Println("wrong", fmt.Sprintf(format, arguments...))
	}
}

// eventually reports a wrong result unless the condition comes to hold.
func eventually(description string, condition func() (bool, error)) error {
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(pause) {
		if holds, err := condition(); holds || err != nil {
			return err
		}
	}
	expect(false, "waited in vain for %s", description)
	return nil
}

func inParallel(count int, work func(worker int) error) error {
	results := make([]error, count)
	var workers sync.WaitGroup
	for worker := range count {
		workers.Go(func() { results[worker] = work(worker) })
	}
	workers.Wait()
	return errors.Join(results...)
}

// A room counts the holders of a lock.
type room struct{ holders atomic.Int32 }

func (r *room) visit(lock string) {
	expect(r.holders.Add(1) == 1, "%s has two holders", lock)
	time.Sleep(holdTime)
	r.holders.Add(-1)
}

// deliveries has the items that a consumer has got.
type deliveries struct{ seen sync.Map }

func (d *deliveries) add(item string) {
	_, isRepeated := d.seen.LoadOrStore(item, true)
	expect(!isRepeated, "%s has arrived twice", item)
}

func (d *deliveries) await(item string) error {
	return eventually(item, func() (bool, error) {
		_, hasArrived := d.seen.Load(item)
		return hasArrived, nil
	})
}
