package jedis;

import static checks.Checks.eventually;
import static checks.Checks.expect;
import static checks.Checks.inParallel;

import checks.Checks;
import java.net.URI;
import java.util.List;
import java.util.Map;
import redis.clients.jedis.AbstractTransaction;
import redis.clients.jedis.DefaultJedisClientConfig;
import redis.clients.jedis.Jedis;
import redis.clients.jedis.JedisClientConfig;
import redis.clients.jedis.RedisClient;
import redis.clients.jedis.csc.CacheConfig;

/** Counters and a client-side cache, on the pool of Jedis. */
public final class Application {
    private final URI url = Checks.redisUrl();
    private final RedisClient pool = RedisClient.builder().hostAndPort(url.getHost(), url.getPort()).clientConfig(config()).build();
    private final RedisClient caching = RedisClient.builder()
            .hostAndPort(url.getHost(), url.getPort())
            .clientConfig(config())
            .cacheConfig(CacheConfig.builder().build())
            .build();

    private Application() {}

    private JedisClientConfig config() {
        DefaultJedisClientConfig.Builder config = DefaultJedisClientConfig.builder(url).resp3();
        if (Checks.FOLLOWS_RECIPES) {
            config.socketTimeoutMillis(Checks.LONG_TIMEOUT_MILLISECONDS);
        }
        return config.build();
    }

    private void increments(String key) throws Exception {
        inParallel(8, worker -> pool.incr(key));
        String sum = pool.get(key);
        expect("8".equals(sum), "8 increments of " + key + " gave " + sum);
    }

    private void transactions(String key) throws Exception {
        pool.set(key, "0");
        inParallel(3, worker -> {
            try (Jedis connection = new Jedis(pool.getPool().getResource())) {
                List<Object> replies = null;
                while (replies == null) {
                    connection.watch(key);
                    int balance = Integer.parseInt(connection.get(key));
                    AbstractTransaction transaction = connection.multi();
                    transaction.set(key, String.valueOf(balance + 1));
                    replies = transaction.exec();
                }
            }
        });
        String sum = pool.get(key);
        expect("3".equals(sum), "3 transactions on " + key + " gave " + sum);
    }

    private void cache(String value) throws Exception {
        pool.set("jedis:cached", value);
        eventually("Jedis to cache " + value, () -> {
            long hits = caching.getCache().getStats().getHitCount();
            return value.equals(caching.get("jedis:cached")) && caching.getCache().getStats().getHitCount() > hits;
        });
    }

    public static void main(String[] arguments) throws Exception {
        Application application = new Application();
        Checks.run(Map.of(
                "pool", round -> application.increments("jedis:counter:" + round),
                "transactions", round -> application.transactions("jedis:balance:" + round),
                "cache", round -> application.cache(String.valueOf(round))));
    }
}
