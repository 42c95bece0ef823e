package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"
)

func goRedisChecks() checks {
	ctx := context.Background()
	options := must(redis.ParseURL(redisURL))
	if followsRecipes {
		options.ReadTimeout = longTimeout
	}
	client := redis.NewClient(options)
	locks := redsync.New(goredis.NewPool(client))

	var messages deliveries
	subscription := client.Subscribe(ctx, "go-redis:news")
	must(subscription.Receive(ctx))
	go func() {
		for message := range subscription.Channel() {
			messages.add(message.Payload)
		}
	}()

	return checks{
		"pipeline": func(round int) error {
			key := fmt.Sprintf("go-redis:counter:%d", round)
			var last *redis.IntCmd
			_, err := client.Pipelined(ctx, func(pipeline redis.Pipeliner) error {
				for range 10 {
					last = pipeline.Incr(ctx, key)
				}
				return nil
			})
			expect(err != nil || last.Val() == 10, "10 increments of %s gave %d", key, last.Val())
			return err
		},
		"watch": func(round int) error {
			key := fmt.Sprintf("go-redis:balance:%d", round)
			if err := inParallel(3, func(int) error { return addOne(ctx, client, key) }); err != nil {
				return err
			}
			sum, err := client.Get(ctx, key).Int()
			expect(err != nil || sum == 3, "3 transactions on %s gave %d", key, sum)
			return err
		},
		"messages": func(round int) error {
			message := fmt.Sprintf("message %d", round)
			if err := client.Publish(ctx, "go-redis:news", message).Err(); err != nil {
				return err
			}
			return messages.await(message)
		},
		"redsync": func(round int) error {
			var locked room
			name := fmt.Sprintf("redsync:%d", round)
			return inParallel(3, func(int) error {
				// It gives up after about 5 s by default, also while another worker holds the lock.
				mutex := locks.NewMutex(name, redsync.WithTries(400))
				if err := mutex.Lock(); err != nil {
					return err
				}
				locked.visit(name)
				_, err := mutex.Unlock()
				return err
			})
		},
	}
}

func addOne(ctx context.Context, client *redis.Client, key string) error {
	for {
		err := client.Watch(ctx, func(transaction *redis.Tx) error {
			balance, err := transaction.Get(ctx, key).Int()
			if err != nil && !errors.Is(err, redis.Nil) {
				return err
			}
			_, err = transaction.TxPipelined(ctx, func(pipeline redis.Pipeliner) error {
				return pipeline.Set(ctx, key, balance+1, 0).Err()
			})
			return err
		}, key)
		if !errors.Is(err, redis.TxFailedErr) {
			return err
		}
	}
}
