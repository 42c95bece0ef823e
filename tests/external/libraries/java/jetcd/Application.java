package jetcd;

import static checks.Checks.eventually;
import static checks.Checks.expect;
import static checks.Checks.inParallel;
import static java.nio.charset.StandardCharsets.UTF_8;

import checks.Checks;
import checks.Checks.Room;
import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.ClientBuilder;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.support.Observers;
import io.etcd.jetcd.watch.WatchEvent;
import java.io.File;
import java.time.Instant;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;

/** Locks, elections, leases and a watch, through jetcd. */
public final class Application {
    private static final int CALL_SECONDS = 5;
    private final Client client;

    private Application() throws Exception {
        ClientBuilder builder = Client.builder().endpoints(System.getenv("ETCD_ENDPOINTS").split(","));
        String ca = System.getenv("ETCD_CA");
        if (ca != null) {
            builder.sslContext(tls -> tls.trustManager(new File(ca)));
            builder.authority("127.0.0.1");
            builder.user(bytes(System.getenv("ETCD_USER"))).password(bytes(System.getenv("ETCD_SECRET")));
        }
        client = builder.build();
    }

    private interface Leased {
        void run(long lease) throws Exception;
    }

    private static ByteSequence bytes(Object text) {
        return ByteSequence.from(text.toString(), UTF_8);
    }

    /** Repeats a call that does no harm if it runs twice. Clients of etcd see their node fail. */
    private static <T> T retry(Callable<CompletableFuture<T>> call) throws Exception {
        Instant deadline = Instant.now().plus(Checks.PATIENCE);
        while (true) {
            try {
                return call.call().get(CALL_SECONDS, TimeUnit.SECONDS);
            } catch (ExecutionException | TimeoutException error) {
                if (Instant.now().isAfter(deadline)) {
                    throw error;
                }
                Thread.sleep(Checks.PAUSE_MILLISECONDS);
            }
        }
    }

    /** Each round counts one further, and one watch must see every number once, in order. */
    private Checks.Numbered watch() throws Exception {
        ByteSequence key = bytes("/java/counter");
        long start = retry(() -> client.getKVClient().put(key, bytes(0))).getHeader().getRevision();
        AtomicInteger seen = new AtomicInteger();
        client.getWatchClient().watch(key, WatchOption.builder().withRevision(start + 1).build(), reply -> {
            for (WatchEvent event : reply.getEvents()) {
                ByteSequence value = event.getKeyValue().getValue();
                int next = seen.incrementAndGet();
                expect(value.equals(bytes(next)), "the watch has got " + value + " instead of " + next);
            }
        });
        return round -> {
            Cmp isPrevious = new Cmp(key, Cmp.Op.EQUAL, CmpTarget.value(bytes(round - 1)));
            retry(() -> client.getKVClient().txn().If(isPrevious).Then(Op.put(key, bytes(round), PutOption.DEFAULT)).commit());
            eventually("the event " + round, () -> seen.get() == round);
        };
    }

    private CompletableFuture<Long> putWithLease(String key, int seconds) {
        return client.getLeaseClient().grant(seconds).thenCompose(lease -> {
            PutOption leased = PutOption.builder().withLeaseId(lease.getID()).build();
            Op[] putAndGet = {Op.put(bytes(key), bytes(""), leased), Op.get(bytes(key), GetOption.DEFAULT)};
            return client.getKVClient().txn().Then(putAndGet).commit().thenApply(reply -> {
                expect(reply.getGetResponses().get(0).getCount() == 1, key + " was not stored");
                return lease.getID();
            });
        });
    }

    private boolean exists(String key) throws Exception {
        return retry(() -> client.getKVClient().get(bytes(key))).getCount() == 1;
    }

    /** A key stays while its lease is kept alive, and goes otherwise. */
    private Checks.Numbered lease() throws Exception {
        client.getLeaseClient().keepAlive(retry(() -> putWithLease("/java/kept", 15)), Observers.observer(reply -> {}));
        return round -> {
            String brief = "/java/brief/" + round;
            retry(() -> putWithLease(brief, 2));
            eventually(brief + " to expire", () -> !exists(brief));
            expect(exists("/java/kept"), "a lease that is kept alive has ended");
        };
    }

    private void withLease(Leased work) throws Exception {
        long lease = retry(() -> client.getLeaseClient().grant(60)).getID();
        work.run(lease);
        retry(() -> client.getLeaseClient().revoke(lease).exceptionallyCompose(error -> {
            boolean isGone = String.valueOf(error.getMessage()).contains("lease not found");
            return isGone ? CompletableFuture.completedFuture(null) : CompletableFuture.failedFuture(error);
        }));
    }

    private void lock(String name) throws Exception {
        Room locked = new Room(name, 1);
        inParallel(3, worker -> withLease(lease -> {
            retry(() -> client.getLockClient().lock(bytes(name), lease));
            locked.visit();
        }));
    }

    private void election(String name) throws Exception {
        Room office = new Room(name, 1);
        inParallel(3, worker -> withLease(lease -> {
            retry(() -> client.getElectionClient().campaign(bytes(name), lease, bytes(worker)));
            ByteSequence leader = retry(() -> client.getElectionClient().leader(bytes(name))).getKv().getValue();
            expect(leader.equals(bytes(worker)), worker + " has won " + name + ", but " + leader + " leads");
            office.visit();
        }));
    }

    public static void main(String[] arguments) throws Exception {
        Application application = new Application();
        Checks.run(Map.of(
                "watch", application.watch(),
                "lease", application.lease(),
                "lock", round -> application.lock("/java/lock/" + round),
                "election", round -> application.election("/java/election/" + round)));
    }
}
