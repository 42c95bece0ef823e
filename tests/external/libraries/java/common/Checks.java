package checks;

import java.io.OutputStream;
import java.net.URI;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicInteger;

/** Runs the checks of an application. applications.py describes the environment and the output. */
public final class Checks {
    public static final boolean FOLLOWS_RECIPES = System.getenv("FOLLOWS_RECIPES") != null;
    /** The timeout that the manual recommends. */
    public static final int LONG_TIMEOUT_MILLISECONDS = 35_000;
    public static final Duration PATIENCE = Duration.ofSeconds(60);
    public static final int PAUSE_MILLISECONDS = 20;
    private static final int HOLD_MILLISECONDS = 100;
    private static final ExecutorService THREADS = Executors.newCachedThreadPool();

    private Checks() {}

    /** Work with the number of a round or of a worker. */
    public interface Numbered {
        void run(int number) throws Exception;
    }

    /** Counts the holders of a lock or a semaphore. */
    public static final class Room {
        private final AtomicInteger holders = new AtomicInteger();
        private final String name;
        private final int places;

        public Room(String name, int places) {
            this.name = name;
            this.places = places;
        }

        public void visit() throws InterruptedException {
            expect(holders.incrementAndGet() <= places, name + " has too many holders");
            Thread.sleep(HOLD_MILLISECONDS);
            holders.decrementAndGet();
        }
    }

    /** The items that a consumer has got. */
    public static final class Deliveries {
        private final Set<String> seen = ConcurrentHashMap.newKeySet();

        public void add(String item) {
            expect(seen.add(item), item + " has arrived twice");
        }

        public void await(String item) throws Exception {
            eventually(item, () -> seen.contains(item));
        }
    }

    public static URI redisUrl() {
        return URI.create(System.getenv("REDIS_URL"));
    }

    /** Reports a wrong result, which is worse than an error. */
    public static void expect(boolean holds, String complaint) {
        if (!holds) {
            System.out.println("wrong " + complaint);
        }
    }

    /** Reports a wrong result unless the condition comes to hold. */
    public static void eventually(String description, Callable<Boolean> condition) throws Exception {
        Instant deadline = Instant.now().plus(PATIENCE);
        while (!condition.call()) {
            if (Instant.now().isAfter(deadline)) {
                expect(false, "waited in vain for " + description);
                return;
            }
            Thread.sleep(PAUSE_MILLISECONDS);
        }
    }

    public static void inParallel(int count, Numbered work) throws Exception {
        List<Callable<Void>> tasks = new ArrayList<>();
        for (int worker = 0; worker < count; worker++) {
            int number = worker;
            tasks.add(() -> {
                work.run(number);
                return null;
            });
        }
        for (Future<Void> result : THREADS.invokeAll(tasks)) {
            result.get();
        }
    }

    /** Repeats each check until standard input ends, and then exits. */
    public static void run(Map<String, Numbered> checks) throws Exception {
        AtomicBoolean mustStop = new AtomicBoolean();
        List<String> names = List.copyOf(checks.keySet());
        names.forEach(name -> System.out.println("check " + name));
        THREADS.submit(() -> {
            System.in.transferTo(OutputStream.nullOutputStream());
            return mustStop.getAndSet(true);
        });
        inParallel(names.size(), position -> {
            String name = names.get(position);
            for (int round = 1; !mustStop.get(); round++) {
                try {
                    checks.get(name).run(round);
                    System.out.println("round " + name);
                } catch (Exception error) {
                    System.out.println("error " + name + ": " + error.toString().replace('\n', ' '));
                }
                Thread.sleep(PAUSE_MILLISECONDS);
            }
        });
        // Shutdown hooks would log their own interruptions.
        Runtime.getRuntime().halt(0);
    }
}
