service: shop
plugins: [serverless-offline-sqs, serverless-offline]
provider:
  name: aws
  runtime: nodejs20.x
  region: eu-west-1
custom:
  serverless-offline:
    host: 127.0.0.1
    lambdaPort: ${env:LAMBDA_PORT}
    noSponsor: true
  serverless-offline-sqs:
    autoCreate: true
    endpoint: ${env:SQS_URL}
    region: eu-west-1
    accessKeyId: local
    secretAccessKey: local
functions:
  record:
    handler: handler.record
    events:
      - sqs: { arn: !GetAtt Orders.Arn, batchSize: 1 }
      - sqs: { arn: !GetAtt Events.Arn, batchSize: 1 }
      - sqs: { arn: !GetAtt Dead.Arn }
resources:
  Resources:
    Orders:
      Type: AWS::SQS::Queue
      Properties:
        QueueName: orders
        VisibilityTimeout: 60
        Tags: [{ Key: team, Value: shop }]
        RedrivePolicy: { deadLetterTargetArn: !GetAtt Dead.Arn, maxReceiveCount: 3 }
    Dead:
      Type: AWS::SQS::Queue
      Properties:
        QueueName: dead
    Events:
      Type: AWS::SQS::Queue
      Properties:
        QueueName: events.fifo
        FifoQueue: true
        ContentBasedDeduplication: true
