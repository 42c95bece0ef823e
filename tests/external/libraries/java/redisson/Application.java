package redisson;

import static checks.Checks.eventually;
import static checks.Checks.expect;
import static checks.Checks.inParallel;

import checks.Checks;
import checks.Checks.Room;
import java.net.URI;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.BiFunction;
import org.redisson.Redisson;
import org.redisson.api.RBlockingQueue;
import org.redisson.api.RFencedLock;
import org.redisson.api.RLocalCachedMap;
import org.redisson.api.RLock;
import org.redisson.api.RSemaphore;
import org.redisson.api.RateType;
import org.redisson.api.RedissonClient;
import org.redisson.api.options.LocalCachedMapOptions;
import org.redisson.config.Config;
import org.redisson.config.SingleServerConfig;

/** Two instances of an application coordinate through Redisson. */
public final class Application {
    private final List<RedissonClient> instances = List.of(connect(), connect());
    private final AtomicLong newestToken = new AtomicLong();

    private Application() {}

    private static RedissonClient connect() {
        URI url = Checks.redisUrl();
        String[] login = url.getUserInfo().split(":");
        Config config = new Config().setUsername(login[0]).setPassword(login[1]);
        SingleServerConfig server = config.useSingleServer();
        server.setAddress("redis://" + url.getHost() + ":" + url.getPort());
        server.setDatabase(Integer.parseInt(url.getPath().substring(1)));
        if (Checks.FOLLOWS_RECIPES) {
            server.setTimeout(Checks.LONG_TIMEOUT_MILLISECONDS);
        }
        return Redisson.create(config);
    }

    private RedissonClient instance(int worker) {
        return instances.get(worker % instances.size());
    }

    private void lock(String name, BiFunction<RedissonClient, String, RLock> find) throws Exception {
        Room locked = new Room(name, 1);
        inParallel(3, worker -> {
            RLock lock = find.apply(instance(worker), name);
            lock.lock();
            locked.visit();
            lock.unlock();
        });
        expect(!find.apply(instance(0), name).isLocked(), name + " is still locked");
    }

    private void fencedLock() throws Exception {
        Room locked = new Room("the fenced lock", 1);
        inParallel(3, worker -> {
            RFencedLock lock = instance(worker).getFencedLock("fenced");
            long token = lock.lockAndGetToken();
            expect(newestToken.getAndSet(token) < token, "the token " + token + " does not rise");
            locked.visit();
            lock.unlock();
        });
    }

    private void semaphore(String name) throws Exception {
        Room room = new Room(name, 2);
        instance(0).getSemaphore(name).trySetPermits(2);
        inParallel(4, worker -> {
            RSemaphore semaphore = instance(worker).getSemaphore(name);
            semaphore.acquire();
            room.visit();
            semaphore.release();
        });
        int permits = instance(0).getSemaphore(name).availablePermits();
        expect(permits == 2, name + " has " + permits + " permits instead of 2");
    }

    /** The queue that replaces it is not part of Redisson's open edition. */
    @SuppressWarnings("deprecation")
    private Checks.Numbered delayedQueue() {
        Checks.Deliveries reminders = new Checks.Deliveries();
        RBlockingQueue<Integer> due = instance(0).getBlockingQueue("reminders");
        var delayed = instance(1).getDelayedQueue(instance(1).<Integer>getBlockingQueue("reminders"));
        return round -> {
            delayed.offer(round, 50, TimeUnit.MILLISECONDS);
            // The reminder of a round that has failed may come first.
            Integer reminder;
            do {
                reminder = due.poll(Checks.PATIENCE.toSeconds(), TimeUnit.SECONDS);
                reminders.add("the reminder " + reminder);
            } while (reminder != null && reminder != round);
            expect(reminder != null, "the reminder " + round + " is lost");
        };
    }

    private void rateLimiter(String name) throws Exception {
        instance(0).getRateLimiter(name).trySetRate(RateType.OVERALL, 5, Duration.ofHours(1));
        AtomicInteger admitted = new AtomicInteger();
        inParallel(8, worker -> admitted.addAndGet(instance(worker).getRateLimiter(name).tryAcquire() ? 1 : 0));
        expect(admitted.get() == 5, name + " has admitted " + admitted + " calls instead of 5");
    }

    private Checks.Numbered cachedMap() {
        RLocalCachedMap<String, Integer> writer = instance(0).getLocalCachedMap(LocalCachedMapOptions.name("settings"));
        RLocalCachedMap<String, Integer> reader = instance(1).getLocalCachedMap(LocalCachedMapOptions.name("settings"));
        return round -> {
            writer.fastPut("limit", round);
            eventually("the cached limit " + round, () -> {
                return Integer.valueOf(round).equals(reader.get("limit")) && reader.cachedKeySet().contains("limit");
            });
        };
    }

    public static void main(String[] arguments) throws Exception {
        Application application = new Application();
        Checks.run(Map.of(
                "lock", round -> application.lock("lock-" + round, RedissonClient::getLock),
                "fair-lock", round -> application.lock("fair-lock-" + round, RedissonClient::getFairLock),
                "fenced-lock", round -> application.fencedLock(),
                "semaphore", round -> application.semaphore("semaphore-" + round),
                "delayed-queue", application.delayedQueue(),
                "rate-limiter", round -> application.rateLimiter("rate-" + round),
                "cached-map", application.cachedMap()));
    }
}
