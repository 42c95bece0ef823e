package spring;

import static checks.Checks.eventually;
import static checks.Checks.expect;
import static checks.Checks.inParallel;

import checks.Checks;
import checks.Checks.Deliveries;
import checks.Checks.Room;
import jakarta.servlet.http.HttpSession;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.time.Duration;
import java.time.Instant;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicInteger;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.provider.redis.spring.RedisLockProvider;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.cache.annotation.CacheEvict;
import org.springframework.cache.annotation.Cacheable;
import org.springframework.cache.annotation.EnableCaching;
import org.springframework.context.ApplicationContext;
import org.springframework.context.event.EventListener;
import org.springframework.data.redis.connection.RedisConnectionFactory;
import org.springframework.data.redis.connection.stream.Consumer;
import org.springframework.data.redis.connection.stream.ReadOffset;
import org.springframework.data.redis.connection.stream.StreamOffset;
import org.springframework.data.redis.core.StringRedisTemplate;
import org.springframework.data.redis.stream.StreamMessageListenerContainer;
import org.springframework.session.FindByIndexNameSessionRepository;
import org.springframework.session.events.SessionExpiredEvent;
import org.springframework.stereotype.Service;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RequestParam;
import org.springframework.web.bind.annotation.RestController;

/** A shop on Spring Boot and Lettuce, with its own customers. */
@SpringBootApplication
@EnableCaching
@RestController
public class Application {
    private static final Deliveries EXPIRIES = new Deliveries();
    private static final HttpClient BROWSER = HttpClient.newHttpClient();
    private static final AtomicInteger PRICE = new AtomicInteger();

    /** Reads the price through the cache. */
    @Service
    public static class Prices {
        @Cacheable("prices")
        public int price() {
            return PRICE.get();
        }

        @CacheEvict(cacheNames = "prices", allEntries = true)
        public void change(int price) {
            PRICE.set(price);
        }
    }

    @GetMapping("/login")
    public String login(HttpSession session, @RequestParam("user") String user, @RequestParam("seconds") int seconds) {
        session.setAttribute(FindByIndexNameSessionRepository.PRINCIPAL_NAME_INDEX_NAME, user);
        session.setMaxInactiveInterval(seconds);
        return session.getId();
    }

    @GetMapping("/logout")
    public String logout(HttpSession session) {
        Object user = session.getAttribute(FindByIndexNameSessionRepository.PRINCIPAL_NAME_INDEX_NAME);
        session.invalidate();
        return String.valueOf(user);
    }

    @EventListener
    public void noteExpiry(SessionExpiredEvent event) {
        EXPIRIES.add("the expiry of " + event.getSessionId());
    }

    private static HttpResponse<String> browse(ApplicationContext shop, String path, String cookie) throws Exception {
        URI url = URI.create("http://127.0.0.1:" + shop.getEnvironment().getProperty("local.server.port") + path);
        HttpRequest request = HttpRequest.newBuilder(url).header("Cookie", cookie).build();
        HttpResponse<String> response = BROWSER.send(request, HttpResponse.BodyHandlers.ofString());
        if (response.statusCode() != 200) {
            throw new IllegalStateException(path + ": " + response.body());
        }
        return response;
    }

    private static void sessions(ApplicationContext shop, int round) throws Exception {
        FindByIndexNameSessionRepository<?> sessions = shop.getBean(FindByIndexNameSessionRepository.class);
        String user = "user-" + round;
        HttpResponse<String> login = browse(shop, "/login?seconds=600&user=" + user, "");
        expect(sessions.findByPrincipalName(user).containsKey(login.body()), "the index lacks the session of " + user);
        String cookie = login.headers().firstValue("Set-Cookie").orElseThrow().split(";")[0];
        expect(browse(shop, "/logout", cookie).body().equals(user), "the session of " + user + " is lost");
        expect(sessions.findByPrincipalName(user).isEmpty(), "the session of " + user + " has survived the logout");
    }

    private static void expiry(ApplicationContext shop, int round) throws Exception {
        inParallel(10, worker -> {
            Thread.sleep(100L * worker);
            EXPIRIES.await("the expiry of " + browse(shop, "/login?seconds=1&user=guest-" + round, "").body());
        });
    }

    /** The cache writes and evicts in the background, so both are waited for. */
    private static void cache(Prices prices, StringRedisTemplate redis, int round) throws Exception {
        prices.change(round);
        eventually("the price " + round, () -> prices.price() == round);
        eventually("a cached price", () -> !redis.keys("prices::*").isEmpty() || prices.price() != round);
        PRICE.set(-1);
        expect(prices.price() == round, "the price " + round + " was not cached");
    }

    private static Checks.Numbered stream(RedisConnectionFactory connections, StringRedisTemplate redis) {
        Deliveries orders = new Deliveries();
        redis.opsForStream().createGroup("orders", "shipping");
        var listeners = StreamMessageListenerContainer.create(connections);
        listeners.receive(Consumer.from("shipping", "worker"), StreamOffset.create("orders", ReadOffset.lastConsumed()), order -> {
            expect(redis.opsForStream().acknowledge("shipping", order) == 1, order + " was not pending");
            orders.add(order.getValue().get("name"));
        });
        listeners.start();
        return round -> {
            redis.opsForStream().add("orders", Map.of("name", "order " + round));
            orders.await("order " + round);
        };
    }

    private static void shedLock(LockProvider locks, int round) throws Exception {
        String name = "report-" + round;
        Room locked = new Room(name, 1);
        inParallel(3, worker -> eventually("the lock " + name, () -> {
            Optional<SimpleLock> lock = locks.lock(new LockConfiguration(Instant.now(), name, Duration.ofMinutes(5), Duration.ZERO));
            if (lock.isPresent()) {
                locked.visit();
                lock.get().unlock();
            }
            return lock.isPresent();
        }));
    }

    public static void main(String[] arguments) throws Exception {
        SpringApplication application = new SpringApplication(Application.class);
        application.setDefaultProperties(Map.of(
                "spring.data.redis.url", Checks.redisUrl().toString(),
                "spring.session.data.redis.repository-type", "indexed",
                "server.address", "127.0.0.1",
                "server.port", "0",
                "spring.main.banner-mode", "off",
                "logging.level.root", "warn"));
        ApplicationContext shop = application.run(arguments);
        RedisConnectionFactory connections = shop.getBean(RedisConnectionFactory.class);
        StringRedisTemplate redis = shop.getBean(StringRedisTemplate.class);
        LockProvider locks = new RedisLockProvider(connections);
        Checks.run(Map.of(
                "sessions", round -> sessions(shop, round),
                "expiry", round -> expiry(shop, round),
                "cache", round -> cache(shop.getBean(Prices.class), redis, round),
                "stream", stream(connections, redis),
                "shedlock", round -> shedLock(locks, round)));
    }
}
