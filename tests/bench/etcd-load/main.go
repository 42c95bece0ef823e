// A load generator for etcd's API. Each run takes one measurement through etcd's own Go client, and prints its numbers.
//
// This file has the etcd side of `make bench-coordination`, by the method of load/coordination.rs.
//
// Many watches use the gRPC stream directly. That is faster than clientv3.Watch, which has a goroutine for each watch.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/clientv3/concurrency"
	pb "go.etcd.io/etcd/etcdserver/etcdserverpb"
	"google.golang.org/grpc"
)

var (
	endpoints   = flag.String("endpoints", "", "client addresses of the nodes, separated by commas")
	leaderPid   = flag.String("leader-pid", "", "memory: the process id of the leader")
	duration    = flag.Duration("time", time.Second, "how long to measure")
	pause       = flag.Duration("pause", 0, "latency: pause before each write")
	valueBytes  = flag.Int("value-bytes", 0, "size of the values")
	connections = flag.Int("connections", 1, "fan-out, memory, lock, put, guarded-put, cas, range: number of connections")
	watches     = flag.Int("watches", 1, "fan-out, memory: watches on each connection")
	window      = flag.Int("window", 1, "fan-out: maximum number of writes that some watcher has not received")
	clients     = flag.Int("clients", 1, "put, guarded-put, cas, range: clients, which share the connections")
	keys        = flag.Int("keys", 1, "fill, put, guarded-put, cas, range, list: number of keys")
	pageKeys    = flag.Int64("page-keys", 500, "list: keys in a page")
)

// Every measurement must end within this time after its duration.
const timeout = 2 * time.Minute

var ctx = context.Background()

func must[T any](result T, err error) T {
	check(err)
	return result
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// Waits for the node to listen.
func connect(endpoint string) *clientv3.Client {
	options := []grpc.DialOption{grpc.WithBlock()}
	return must(clientv3.New(clientv3.Config{Endpoints: []string{endpoint}, DialOptions: options, DialTimeout: 30 * time.Second}))
}

// Returns the positions of the leader and of a follower. Waits for the cluster to start.
func findRoles(nodes []string) (leader, follower int) {
	for deadline := time.Now().Add(30 * time.Second); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		leader, follower = -1, -1
		for position, node := range nodes {
			client := connect(node)
			limited, cancel := context.WithTimeout(ctx, time.Second)
			status, err := pb.NewMaintenanceClient(client.ActiveConnection()).Status(limited, &pb.StatusRequest{})
			cancel()
			client.Close()
			if err == nil && status.Leader == status.Header.MemberId {
				leader = position
			} else if err == nil && status.Leader != 0 {
				follower = position
			}
		}
		if leader >= 0 && follower >= 0 {
			return leader, follower
		}
	}
	log.Fatal("etcd has not elected a leader")
	return
}

// Prints two times for each write, in seconds: from sending it to its reply, and to its event.
func latency(leader, follower string) {
	const key = "latency"
	writer, value := connect(leader), strings.Repeat("v", *valueBytes)
	watch := connect(follower).Watch(ctx, key, clientv3.WithRev(must(writer.Put(ctx, key, value)).Header.Revision+1))
	arrivals := make(chan time.Time, 1)
	go func() {
		for response := range watch {
			now := time.Now()
			check(response.Err())
			for range response.Events {
				arrivals <- now
			}
		}
	}()
	// The first write waits for the watch to start.
	must(writer.Put(ctx, key, value))
	<-arrivals
	var times []float64
	for started := time.Now(); time.Since(started) < *duration; {
		time.Sleep(*pause)
		sent := time.Now()
		must(writer.Put(ctx, key, value))
		times = append(times, time.Since(sent).Seconds(), (<-arrivals).Sub(sent).Seconds())
	}
	for _, seconds := range times {
		fmt.Println(seconds)
	}
}

// Opens the watches of one connection, and waits until the node has confirmed them.
func openWatches(node string, request func(number int) *pb.WatchCreateRequest) pb.Watch_WatchClient {
	stream := must(pb.NewWatchClient(connect(node).ActiveConnection()).Watch(ctx))
	go func() {
		for number := 0; number < *watches; number++ {
			check(stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: request(number)}}))
		}
	}()
	for number := 0; number < *watches; number++ {
		if response := must(stream.Recv()); !response.Created || response.Canceled {
			log.Fatalf("a watch was not created: %v", response)
		}
	}
	return stream
}

// Prints the events delivered per second.
func fanOut(leader, follower string) {
	const key = "fan-out"
	writer, value := connect(leader), strings.Repeat("v", *valueBytes)
	must(writer.Put(ctx, key, value))
	// A linearizable read makes the follower apply that write, which the watches must not see.
	must(connect(follower).Get(ctx, key))
	// A connection reports each time that it has received as many events as it has watches.
	reports := make(chan struct{}, *connections**window)
	for connection := 0; connection < *connections; connection++ {
		stream := openWatches(follower, func(int) *pb.WatchCreateRequest { return &pb.WatchCreateRequest{Key: []byte(key)} })
		go func() {
			for events := 0; ; {
				response := must(stream.Recv())
				if response.Canceled {
					log.Fatalf("a watch was cancelled: %v", response)
				}
				for events += len(response.Events); events >= *watches; events -= *watches {
					reports <- struct{}{}
				}
			}
		}()
	}
	written, delivered, started := 0, 0, time.Now()
	for delivered < written || time.Since(started) < *duration {
		if written-delivered < *window && time.Since(started) < *duration {
			must(writer.Put(ctx, key, value))
			written++
		} else if delivered < written {
			for connection := 0; connection < *connections; connection++ {
				<-reports
			}
			delivered++
		}
	}
	fmt.Println(float64(delivered**connections**watches) / time.Since(started).Seconds())
}

// Prints the handovers per second.
func lock(leader string) {
	var sessions []*concurrency.Session
	for client := 0; client < *connections; client++ {
		sessions = append(sessions, must(concurrency.NewSession(connect(leader), concurrency.WithTTL(10))))
	}
	var holders, handovers atomic.Int64
	run := func(limit time.Duration) {
		var clients sync.WaitGroup
		started := time.Now()
		for _, session := range sessions {
			clients.Add(1)
			go func(mutex *concurrency.Mutex) {
				defer clients.Done()
				for done := false; !done; done = time.Since(started) >= limit {
					check(mutex.Lock(ctx))
					if holders.Add(1) != 1 {
						log.Fatal("two clients hold the lock")
					}
					handovers.Add(1)
					holders.Add(-1)
					check(mutex.Unlock(ctx))
				}
			}(concurrency.NewMutex(session, "lock"))
		}
		clients.Wait()
	}
	run(0)
	handovers.Store(0)
	started := time.Now()
	run(*duration)
	fmt.Println(float64(handovers.Load()) / time.Since(started).Seconds())
	for _, session := range sessions {
		check(session.Close())
	}
}

func residentBytes(pid string) (kib int64) {
	_, rest, _ := strings.Cut(string(must(os.ReadFile("/proc/"+pid+"/status"))), "VmRSS:")
	must(fmt.Sscan(rest, &kib))
	return kib << 10
}

// Prints by how many bytes the node grows with idle watches: half of them on a key, half on a prefix.
func memory(node, pid string) {
	before := residentBytes(pid)
	for connection := 0; connection < *connections; connection++ {
		openWatches(node, func(number int) *pb.WatchCreateRequest {
			key := fmt.Sprintf("value:i%06d", connection**watches+number)
			request := &pb.WatchCreateRequest{Key: []byte(key)}
			if number%2 == 1 {
				request.RangeEnd = []byte(clientv3.GetPrefixRangeEnd(key))
			}
			return request
		})
	}
	time.Sleep(*duration)
	fmt.Println(residentBytes(pid) - before)
}

func main() {
	log.SetFlags(0)
	log.SetPrefix("etcd-load: ")
	flag.Parse()
	time.AfterFunc(*duration+timeout, func() { log.Fatal("the measurement has timed out") })
	nodes := strings.Split(*endpoints, ",")
	if len(nodes) < 2 || flag.Arg(0) == "memory" && *leaderPid == "" {
		log.Fatal("give the -endpoints of at least two nodes, and for memory the -leader-pid")
	}
	leader, follower := findRoles(nodes)
	switch flag.Arg(0) {
	case "latency":
		latency(nodes[leader], nodes[follower])
	case "fan-out":
		fanOut(nodes[leader], nodes[follower])
	case "lock":
		lock(nodes[leader])
	case "memory":
		memory(nodes[leader], *leaderPid)
	case "fill":
		fill(nodes[leader])
	case "put":
		rate(nodes[leader], put)
	case "guarded-put":
		rate(nodes[leader], guardedPut(nodes[leader]))
	case "cas":
		rate(nodes[leader], compareAndSet)
	case "range":
		rate(nodes[leader], get)
	case "list":
		list(nodes[leader])
	default:
		log.Fatal("name one of latency, fan-out, lock, memory, fill, put, guarded-put, cas, range and list")
	}
}
