// The loads of `make bench-etcd` and `make bench-compare`: Put, guarded Put, compare-and-set, linearizable Range and paged lists.
// Results are one JSON object.

package main

import (
	"encoding/json"
	"fmt"
	"log"
	"math/rand"
	"os"
	"runtime"
	"runtime/debug"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.etcd.io/etcd/clientv3"
)

const prefix = "key:"

// Returns the keys, 16 bytes each as in redis-benchmark.
func keyNames() []string {
	names := make([]string, *keys)
	for number := range names {
		names[number] = fmt.Sprintf("%s%012d", prefix, number)
	}
	return names
}

func inParallel(count int, work func(number int)) {
	var workers sync.WaitGroup
	workers.Add(count)
	for number := 0; number < count; number++ {
		go func(number int) {
			defer workers.Done()
			work(number)
		}(number)
	}
	workers.Wait()
}

func printJSON(figures map[string]float64) {
	check(json.NewEncoder(os.Stdout).Encode(figures))
}

func cpuSeconds() float64 {
	var usage syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano()).Seconds()
}

// Writes all keys, in transactions.
func fill(leader string) {
	const writers, batch = 4, 100
	client, names, value := connect(leader), keyNames(), strings.Repeat("v", *valueBytes)
	inParallel(writers, func(writer int) {
		for first := writer * batch; first < len(names); first += writers * batch {
			var puts []clientv3.Op
			for number := first; number < first+batch && number < len(names); number++ {
				puts = append(puts, clientv3.OpPut(names[number], value))
			}
			must(client.Txn(ctx).Then(puts...).Commit())
		}
	})
}

func put(client *clientv3.Client, key, value string) {
	must(client.Put(ctx, key, value))
}

// Writes a lock's key, and returns a put with the compare of concurrency.Mutex.IsOwner.
func guardedPut(leader string) func(client *clientv3.Client, key, value string) {
	const lock = "guard"
	holder := connect(leader)
	must(holder.Delete(ctx, lock))
	isOwner := clientv3.Compare(clientv3.CreateRevision(lock), "=", must(holder.Put(ctx, lock, "")).Header.Revision)
	return func(client *clientv3.Client, key, value string) {
		if !must(client.Txn(ctx).If(isOwner).Then(clientv3.OpPut(key, value)).Commit()).Succeeded {
			log.Fatal("the holder of the lock could not write")
		}
	}
}

// Changes a key as an optimistic lock does, and repeats that until no other client was faster.
func compareAndSet(client *clientv3.Client, key, value string) {
	seen := must(client.Get(ctx, key)).Kvs[0].ModRevision
	for {
		isUnchanged := clientv3.Compare(clientv3.ModRevision(key), "=", seen)
		reply := must(client.Txn(ctx).If(isUnchanged).Then(clientv3.OpPut(key, value)).Else(clientv3.OpGet(key)).Commit())
		if reply.Succeeded {
			return
		}
		seen = reply.Responses[0].GetResponseRange().Kvs[0].ModRevision
	}
}

func get(client *clientv3.Client, key, value string) {
	if found := must(client.Get(ctx, key)).Kvs; len(found) != 1 || string(found[0].Value) != value {
		log.Fatalf("%s does not have the value that fill wrote", key)
	}
}

// Lets each client repeat a call, one at a time. With enough keys, each client picks at random from a share of its own.
func rate(leader string, call func(client *clientv3.Client, key, value string)) {
	// The servers need the CPU: one thread does not spin in Go's scheduler, and a larger heap is collected less often.
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(1)
	}
	debug.SetGCPercent(400)
	names, value := keyNames(), strings.Repeat("v", *valueBytes)
	links := make([]*clientv3.Client, *connections)
	for number := range links {
		links[number] = connect(leader)
	}
	var requests atomic.Int64
	latencies := make([][]time.Duration, *clients)
	run := func(limit time.Duration) {
		started := time.Now()
		inParallel(*clients, func(client int) {
			own := names[client*len(names) / *clients : (client+1)*len(names) / *clients]
			if len(names) < *clients {
				own = names
			}
			random, times := rand.New(rand.NewSource(started.UnixNano()+int64(client))), latencies[client][:0]
			for sent := time.Now(); len(times) == 0 || sent.Sub(started) < limit; {
				call(links[client%len(links)], own[random.Intn(len(own))], value)
				answered := time.Now()
				times, sent = append(times, answered.Sub(sent)), answered
			}
			latencies[client] = times
			requests.Add(int64(len(times)))
		})
	}
	run(*duration / 10)
	started, cpu := time.Now(), cpuSeconds()
	run(*duration)
	seconds, cpu := time.Since(started).Seconds(), cpuSeconds()-cpu
	var all []time.Duration
	for _, times := range latencies {
		all = append(all, times...)
	}
	sort.Slice(all, func(a, b int) bool { return all[a] < all[b] })
	printJSON(map[string]float64{
		"rate": float64(len(all)) / seconds, "p50": all[len(all)/2].Seconds() * 1e3, "p99": all[len(all)*99/100].Seconds() * 1e3,
		"generator": cpu * 1e6 / float64(len(all)), "requests": float64(requests.Load()),
	})
}

// Lists all keys in pages, each at the revision of the first, as Kubernetes does.
func list(leader string) {
	client, end := connect(leader), clientv3.GetPrefixRangeEnd(prefix)
	from, revision, listed, started := prefix, int64(0), 0, time.Now()
	for more := true; more; {
		page := must(client.Get(ctx, from, clientv3.WithRange(end), clientv3.WithLimit(*pageKeys), clientv3.WithRev(revision)))
		if revision == 0 {
			revision = page.Header.Revision
		}
		for _, pair := range page.Kvs {
			if string(pair.Key) < from || len(pair.Value) != *valueBytes {
				log.Fatalf("%s is out of order, or its value is not the one that fill wrote", pair.Key)
			}
			from = string(pair.Key) + "\x00"
		}
		listed, more = listed+len(page.Kvs), page.More
	}
	if listed != *keys {
		log.Fatalf("the list has %d keys instead of %d", listed, *keys)
	}
	printJSON(map[string]float64{"seconds": time.Since(started).Seconds()})
}
