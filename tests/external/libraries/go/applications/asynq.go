package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/hibiken/asynq"
	"github.com/redis/go-redis/v9"
)

func asynqChecks() checks {
	url := must(redis.ParseURL(redisURL))
	connection := asynq.RedisClientOpt{Addr: url.Addr, Username: url.Username, Password: url.Password, DB: url.DB}
	if followsRecipes {
		connection.ReadTimeout = longTimeout
	}
	var handled deliveries
	server := asynq.NewServer(connection, asynq.Config{LogLevel: asynq.WarnLevel})
	err := server.Start(asynq.HandlerFunc(func(_ context.Context, task *asynq.Task) error {
		handled.add(string(task.Payload()))
		return nil
	}))
	if err != nil {
		log.Fatal(err)
	}
	client := asynq.NewClient(connection)
	inspector := asynq.NewInspector(connection)

	run := func(name string, options ...asynq.Option) error {
		options = append(options, asynq.Retention(time.Minute))
		info, err := client.Enqueue(asynq.NewTask("mail", []byte(name)), options...)
		if err != nil {
			return err
		}
		if err := handled.await(name); err != nil {
			return err
		}
		return eventually(name+" to be completed", func() (bool, error) {
			task, err := inspector.GetTaskInfo(info.Queue, info.ID)
			return err == nil && task.State == asynq.TaskStateCompleted, err
		})
	}
	return checks{
		"tasks": func(round int) error {
			return inParallel(20, func(worker int) error { return run(fmt.Sprintf("task %d.%d", round, worker)) })
		},
		"scheduled": func(round int) error {
			return run(fmt.Sprintf("scheduled task %d", round), asynq.ProcessIn(time.Second), asynq.Unique(time.Minute))
		},
	}
}
