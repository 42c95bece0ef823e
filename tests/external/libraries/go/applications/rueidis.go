package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/redis/rueidis"
	"github.com/redis/rueidis/rueidislock"
)

// loadLockScript takes one lock patiently. WithContext waits for ever if an attempt times out while the server lacks the
// library's script, on Redis too.
func loadLockScript(ctx context.Context, options rueidis.ClientOption) {
	locker := must(rueidislock.NewLocker(rueidislock.LockerOption{ClientOption: options, NoLoopTracking: true, TryNextAfter: longTimeout}))
	defer locker.Close()
	_, release, err := locker.TryWithContext(ctx, "first-lock")
	must(release, err)()
}

func rueidisChecks() checks {
	ctx := context.Background()
	options := must(rueidis.ParseURL(redisURL))
	lockOptions := rueidislock.LockerOption{ClientOption: options}
	if followsRecipes {
		options.ConnWriteTimeout = longTimeout
		lockOptions = rueidislock.LockerOption{ClientOption: options, NoLoopTracking: true, TryNextAfter: longTimeout}
	}
	loadLockScript(ctx, options)
	reader := must(rueidis.NewClient(options))
	writer := must(rueidis.NewClient(options))
	lockers := []rueidislock.Locker{must(rueidislock.NewLocker(lockOptions)), must(rueidislock.NewLocker(lockOptions))}

	return checks{
		"shared-connection": func(round int) error {
			key := fmt.Sprintf("rueidis:counter:%d", round)
			if err := inParallel(20, func(int) error { return writer.Do(ctx, writer.B().Incr().Key(key).Build()).Error() }); err != nil {
				return err
			}
			sum, err := writer.Do(ctx, writer.B().Get().Key(key).Build()).AsInt64()
			expect(err != nil || sum == 20, "20 increments of %s gave %d", key, sum)
			return err
		},
		"cache": func(round int) error {
			value := strconv.Itoa(round)
			if err := writer.Do(ctx, writer.B().Set().Key("rueidis:cached").Value(value).Build()).Error(); err != nil {
				return err
			}
			return eventually("rueidis to cache "+value, func() (bool, error) {
				reply := reader.DoCache(ctx, reader.B().Get().Key("rueidis:cached").Cache(), time.Hour)
				cached, err := reply.ToString()
				return cached == value && reply.IsCacheHit(), err
			})
		},
		"lock": func(round int) error {
			var locked room
			name := fmt.Sprintf("lock-%d", round)
			return inParallel(len(lockers), func(worker int) error {
				return eventually("rueidis's "+name, func() (bool, error) {
					lock := lockers[worker].WithContext
					if followsRecipes {
						lock = lockers[worker].TryWithContext
					}
					held, release, err := lock(ctx, name)
					if errors.Is(err, rueidislock.ErrNotLocked) {
						return false, nil
					}
					if err != nil {
						return false, err
					}
					defer release()
					// The library ends this context once it cannot vouch for the lock.
					if held.Err() != nil {
						return false, nil
					}
					locked.visit("rueidis's " + name)
					return true, nil
				})
			})
		},
	}
}
