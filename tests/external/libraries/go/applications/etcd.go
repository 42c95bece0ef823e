package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	etcd "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

const callTimeout = 5 * time.Second

// retry repeats a call that does no harm if it runs twice. Clients of etcd see their node fail.
func retry[T any](call func(context.Context) (T, error)) (result T, err error) {
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(pause) {
		ctx, cancel := context.WithTimeout(context.Background(), callTimeout)
		result, err = call(ctx)
		cancel()
		if err == nil {
			break
		}
	}
	return result, err
}

func connectToEtcd() *etcd.Client {
	config := etcd.Config{Endpoints: strings.Split(os.Getenv("ETCD_ENDPOINTS"), ",")}
	if ca := os.Getenv("ETCD_CA"); ca != "" {
		config.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
		config.TLS.RootCAs.AppendCertsFromPEM(must(os.ReadFile(ca)))
		config.Username = os.Getenv("ETCD_USER")
		config.Password = os.Getenv("ETCD_SECRET")
	}
	return must(etcd.New(config))
}

type etcdApplication struct{ *etcd.Client }

func etcdChecks() checks {
	application := etcdApplication{connectToEtcd()}
	return checks{"watch": application.watch(), "lease": application.lease(), "lock": application.lock, "election": application.election}
}

// Each round counts one further, and one watch must see every number once, in order.
func (client etcdApplication) watch() func(int) error {
	const key = "/go/counter"
	start := must(client.Put(client.Ctx(), key, "0")).Header.Revision
	var seen atomic.Int64
	go func() {
		for reply := range client.Watch(client.Ctx(), key, etcd.WithRev(start+1)) {
			expect(reply.Err() == nil, "the watch has failed: %v", reply.Err())
			for _, event := range reply.Events {
				next := strconv.FormatInt(seen.Add(1), 10)
				expect(string(event.Kv.Value) == next, "the watch has got %s instead of %s", event.Kv.Value, next)
			}
		}
	}()
	return func(round int) error {
		_, err := retry(func(ctx context.Context) (*etcd.TxnResponse, error) {
			isPrevious := etcd.Compare(etcd.Value(key), "=", strconv.Itoa(round-1))
			return client.Txn(ctx).If(isPrevious).Then(etcd.OpPut(key, strconv.Itoa(round))).Commit()
		})
		if err != nil {
			return err
		}
		return eventually(fmt.Sprint("the event ", round), func() (bool, error) { return seen.Load() == int64(round), nil })
	}
}

// A key stays while its lease is kept alive, and goes otherwise.
func (client etcdApplication) lease() func(int) error {
	session := must(concurrency.NewSession(client.Client, concurrency.WithTTL(15)))
	must(client.Put(client.Ctx(), "/go/kept", "", etcd.WithLease(session.Lease())))
	exists := func(key string) (bool, error) {
		reply, err := retry(func(ctx context.Context) (*etcd.GetResponse, error) { return client.Get(ctx, key) })
		return err == nil && reply.Count == 1, err
	}
	return func(round int) error {
		brief := fmt.Sprintf("/go/brief/%d", round)
		stored, err := retry(func(ctx context.Context) (*etcd.TxnResponse, error) {
			lease, err := client.Grant(ctx, 2)
			if err != nil {
				return nil, err
			}
			return client.Txn(ctx).Then(etcd.OpPut(brief, "", etcd.WithLease(lease.ID)), etcd.OpGet(brief)).Commit()
		})
		if err != nil {
			return err
		}
		expect(stored.Responses[1].GetResponseRange().Count == 1, "%s was not stored", brief)
		err = eventually(brief+" to expire", func() (bool, error) {
			isPresent, err := exists(brief)
			return !isPresent, err
		})
		if err != nil {
			return err
		}
		isKept, err := exists("/go/kept")
		expect(isKept || err != nil, "a lease that is kept alive has ended")
		return err
	}
}

// inSession repeats an attempt until it succeeds, and then ends its lease.
func (client etcdApplication) inSession(attempt func(context.Context, *concurrency.Session) error) error {
	lease, err := retry(func(ctx context.Context) (*etcd.LeaseGrantResponse, error) { return client.Grant(ctx, 60) })
	if err != nil {
		return err
	}
	session, err := concurrency.NewSession(client.Client, concurrency.WithLease(lease.ID))
	if err != nil {
		return err
	}
	_, attemptErr := retry(func(ctx context.Context) (any, error) { return nil, attempt(ctx, session) })
	session.Orphan()
	_, err = retry(func(ctx context.Context) (any, error) {
		if _, err := client.Revoke(ctx, lease.ID); !errors.Is(err, rpctypes.ErrLeaseNotFound) {
			return nil, err
		}
		return nil, nil
	})
	return errors.Join(attemptErr, err)
}

func (client etcdApplication) lock(round int) error {
	var locked room
	name := fmt.Sprintf("/go/lock/%d", round)
	return inParallel(3, func(int) error {
		return client.inSession(func(ctx context.Context, session *concurrency.Session) error {
			err := concurrency.NewMutex(session, name).Lock(ctx)
			if err == nil {
				locked.visit(name)
			}
			return err
		})
	})
}

func (client etcdApplication) election(round int) error {
	var office room
	name := fmt.Sprintf("/go/election/%d", round)
	return inParallel(3, func(worker int) error {
		return client.inSession(func(ctx context.Context, session *concurrency.Session) error {
			election := concurrency.NewElection(session, name)
			if err := election.Campaign(ctx, strconv.Itoa(worker)); err != nil {
				return err
			}
			leader, err := election.Leader(ctx)
			if err == nil {
				expect(string(leader.Kvs[0].Value) == strconv.Itoa(worker), "%d has won %s, but %s leads", worker, name, leader.Kvs[0].Value)
				office.visit(name)
			}
			return err
		})
	})
}
