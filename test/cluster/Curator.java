/*
 * Runs Apache Curator with the address of only one member, which is then killed.
 *
 * Usage: java Curator.java host:port name-of-that-member
 * Prints `stop NAME` to have that member killed, and waits for the answer on standard input.
 */
import java.io.BufferedReader;
import java.io.InputStreamReader;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.RetryForever;

public class Curator {
    public static void main(String[] args) throws Exception {
        CuratorFramework client = CuratorFrameworkFactory.builder()
            .connectString(args[0]).sessionTimeoutMs(10_000).connectionTimeoutMs(5_000).retryPolicy(new RetryForever(200)).build();
        client.getUnhandledErrorListenable().addListener((message, error) -> System.out.println("unhandled: " + message + ": " + error));
        client.start();
        client.create().forPath("/curator", "before".getBytes());
        for (int look = 0; client.getZookeeperClient().getCurrentConnectionString().split(",").length < 3; look++) {
            if (look == 300) throw new Exception("it has not learnt of the other members");
            Thread.sleep(100);
        }
        System.out.println("members: " + client.getZookeeperClient().getCurrentConnectionString());
        System.out.println("stop " + args[1]);
        new BufferedReader(new InputStreamReader(System.in)).readLine();
        client.setData().forPath("/curator", "after".getBytes());
        InterProcessMutex lock = new InterProcessMutex(client, "/curator/lock");
        lock.acquire();
        lock.release();
        System.out.println("read: " + new String(client.getData().forPath("/curator")));
        client.close();
    }
}
