package example;

import static java.util.concurrent.TimeUnit.SECONDS;
import static org.assertj.core.api.Assertions.assertThat;

import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.test.annotation.DirtiesContext;
import org.springframework.test.context.DynamicPropertyRegistry;
import org.springframework.test.context.DynamicPropertySource;
import org.testcontainers.junit.jupiter.Container;
import org.testcontainers.junit.jupiter.Testcontainers;
import org.testcontainers.localstack.LocalStackContainer;
import org.testcontainers.utility.DockerImageName;
import software.amazon.awssdk.services.sns.SnsClient;

@Testcontainers
@SpringBootTest
@DirtiesContext // Stops the listeners before their server.
class OrdersTest {
    @Container
    static final LocalStackContainer SERVER = new LocalStackContainer(
            DockerImageName.parse("holdfast-localstack:4.14").asCompatibleSubstituteFor("localstack/localstack"));

    @DynamicPropertySource
    static void connect(DynamicPropertyRegistry properties) {
        properties.add("spring.cloud.aws.endpoint", SERVER::getEndpoint);
        properties.add("spring.cloud.aws.region.static", SERVER::getRegion);
        properties.add("spring.cloud.aws.credentials.access-key", SERVER::getAccessKey);
        properties.add("spring.cloud.aws.credentials.secret-key", SERVER::getSecretKey);
        properties.add("spring.cloud.aws.sqs.listener.poll-timeout", () -> "1s");
    }

    @Test
    void anOrderIsShipped(@Autowired Orders orders, @Autowired SnsClient sns) throws InterruptedException {
        // The listeners have created their queues.
        String topic = sns.createTopic(request -> request.name("accepted")).topicArn();
        String queue = "arn:aws:sqs:" + SERVER.getRegion() + ":000000000000:shipping";
        sns.subscribe(request -> request.topicArn(topic).protocol("sqs").endpoint(queue));

        Orders.Order order = new Orders.Order(7, "anchor");
        orders.place(order);

        assertThat(orders.shipped.poll(60, SECONDS)).isEqualTo(order);
    }
}
