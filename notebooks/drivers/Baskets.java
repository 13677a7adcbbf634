// Save baskets from three threads, with JDBC and HikariCP. The runbook page "drivers" explains the settings.
//
//     sudo apt install default-jdk-headless libhikaricp-java libpostgresql-jdbc-java libslf4j-java
//     export CLASSPATH=$(printf '/usr/share/java/%s.jar:' HikariCP postgresql slf4j-api slf4j-simple)
//     java Baskets.java [--defaults]
//
// It reads PGHOST, PGPORT, PGUSER, PGPASSWORD and PGDATABASE, and needs: create table baskets (key uuid primary key)

import com.zaxxer.hikari.HikariConfig;
import com.zaxxer.hikari.HikariDataSource;
import java.sql.SQLException;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import javax.sql.DataSource;

public class Baskets implements Runnable {
    private static final String INSERT =
            "insert into baskets values (?) on conflict (key) do update set key = excluded.key";

    private final DataSource pool;
    private final String worker;
    private UUID key = UUID.randomUUID();

    Baskets(DataSource pool, String worker) {
        this.pool = pool;
        this.worker = worker;
    }

    public static void main(String[] args) {
        var port = ":" + System.getenv().getOrDefault("PGPORT", "5432");
        var hosts = System.getenv("PGHOST").replace(",", port + ",") + port;
        var config = new HikariConfig();
        config.setJdbcUrl("jdbc:postgresql://" + hosts + "/" + System.getenv("PGDATABASE") + "?targetServerType=primary");
        config.setUsername(System.getenv("PGUSER"));
        config.setPassword(System.getenv("PGPASSWORD"));
        if (!List.of(args).contains("--defaults")) {
            config.addDataSourceProperty("connectTimeout", "5");
            config.addDataSourceProperty("tcpKeepAlive", "true");
        }
        var pool = new HikariDataSource(config);
        var threads = Executors.newScheduledThreadPool(3);
        for (int number = 0; number < 3; number++) {
            threads.scheduleWithFixedDelay(new Baskets(pool, "worker-" + number), 0, 250, TimeUnit.MILLISECONDS);
        }
    }

    @Override
    public void run() {
        try (var connection = pool.getConnection(); var insert = connection.prepareStatement(INSERT)) {
            insert.setObject(1, key);
            insert.executeUpdate();
            System.out.println("basket " + key + " saved by " + worker);
            key = UUID.randomUUID();
        } catch (SQLException error) { // it may have been committed, so the retry keeps the key
            System.err.println(worker + " will retry: " + error.getMessage());
        }
    }
}
