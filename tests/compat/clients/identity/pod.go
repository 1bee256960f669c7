// Passes a message through the queue orders, and prints who sent it. Its argument is environment or beside-aws.
// It is built with the module of examples/go.
package main

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
	"github.com/aws/aws-sdk-go-v2/service/sqs/types"
)

func main() {
	ctx := context.Background()
	queues := sqs.NewFromConfig(must(load(ctx)))
	url := must(queues.GetQueueUrl(ctx, &sqs.GetQueueUrlInput{QueueName: aws.String("orders")})).QueueUrl
	must(queues.SendMessage(ctx, &sqs.SendMessageInput{QueueUrl: url, MessageBody: aws.String("Go")}))
	message := must(queues.ReceiveMessage(ctx, &sqs.ReceiveMessageInput{
		QueueUrl:                    url,
		WaitTimeSeconds:             20,
		MessageSystemAttributeNames: []types.MessageSystemAttributeName{"SenderId"},
	})).Messages[0]
	must(queues.DeleteMessage(ctx, &sqs.DeleteMessageInput{QueueUrl: url, ReceiptHandle: message.ReceiptHandle}))
	fmt.Println(*message.Body, "sent by", message.Attributes["SenderId"])
}

func load(ctx context.Context) (aws.Config, error) {
	if os.Args[1] != "beside-aws" {
		return config.LoadDefaultConfig(ctx)
	}
	cfg, err := config.LoadDefaultConfig(ctx, config.WithSharedConfigProfile("holdfast"), config.WithRegion("us-east-1"))
	return cfg, err
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
