apiVersion: v2
name: holdfast
description: A durable message queue that speaks Amazon SQS and SNS
type: application
version: 0.5.0
appVersion: "0.5.0"
keywords: [sqs, sns, queue]
