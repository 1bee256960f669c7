# The same queues and topics in two regions. The provider polls each queue for half a minute or more after every change, so no
# queue depends on another here, and all wait side by side.

variable "endpoint" {
  type = string
}

provider "aws" {
  region                  = "us-east-1"
  access_key              = "test"
  secret_key              = "test"
  skip_metadata_api_check = true

  endpoints {
    iam = var.endpoint
    sns = var.endpoint
    sqs = var.endpoint
    sts = var.endpoint
  }

  default_tags {
    tags = { project = "shop" }
  }
}

data "aws_caller_identity" "current" {}

locals {
  # Each region has its own visibility timeout, so that a queue which is read from the wrong region shows as drift.
  regions = { us-east-1 = 40, eu-west-2 = 50 }
}

resource "aws_sqs_queue" "orders" {
  for_each                   = local.regions
  region                     = each.key
  name                       = "orders"
  visibility_timeout_seconds = each.value
  receive_wait_time_seconds  = 10
  message_retention_seconds  = 86400
  tags                       = { region = each.key }
}

resource "aws_sqs_queue" "dead" {
  for_each          = local.regions
  region            = each.key
  name              = "dead"
  kms_master_key_id = "alias/aws/sqs"
}

resource "aws_sqs_queue" "ledger" {
  for_each                    = local.regions
  region                      = each.key
  name                        = "ledger.fifo"
  fifo_queue                  = true
  content_based_deduplication = true
  deduplication_scope         = "messageGroup"
  fifo_throughput_limit       = "perMessageGroupId"
  redrive_policy = jsonencode({
    deadLetterTargetArn = "arn:aws:sqs:${each.key}:${data.aws_caller_identity.current.account_id}:dead.fifo"
    maxReceiveCount     = 2
  })
}

resource "aws_sqs_queue" "dead_fifo" {
  for_each                = local.regions
  region                  = each.key
  name                    = "dead.fifo"
  fifo_queue              = true
  sqs_managed_sse_enabled = true
}

resource "aws_sqs_queue_redrive_policy" "orders" {
  for_each       = local.regions
  region         = each.key
  queue_url      = aws_sqs_queue.orders[each.key].id
  redrive_policy = jsonencode({ deadLetterTargetArn = aws_sqs_queue.dead[each.key].arn, maxReceiveCount = 3 })
}

resource "aws_sqs_queue_redrive_allow_policy" "dead" {
  for_each             = local.regions
  region               = each.key
  queue_url            = aws_sqs_queue.dead[each.key].id
  redrive_allow_policy = jsonencode({ redrivePermission = "byQueue", sourceQueueArns = [aws_sqs_queue.orders[each.key].arn] })
}

resource "aws_sqs_queue_policy" "orders" {
  for_each  = local.regions
  region    = each.key
  queue_url = aws_sqs_queue.orders[each.key].id
  policy = jsonencode({
    Version = "2012-10-17"
    Statement = [{
      Effect    = "Allow"
      Principal = { Service = "sns.amazonaws.com" }
      Action    = "sqs:SendMessage"
      Resource  = aws_sqs_queue.orders[each.key].arn
      Condition = { ArnEquals = { "aws:SourceArn" = aws_sns_topic.events[each.key].arn } }
    }]
  })
}

resource "aws_sns_topic" "events" {
  for_each     = local.regions
  region       = each.key
  name         = "events"
  display_name = "Events in ${each.key}"
}

resource "aws_sns_topic" "bookings" {
  for_each                    = local.regions
  region                      = each.key
  name                        = "bookings.fifo"
  fifo_topic                  = true
  content_based_deduplication = true
}

resource "aws_sns_topic_policy" "events" {
  for_each = local.regions
  region   = each.key
  arn      = aws_sns_topic.events[each.key].arn
  policy = jsonencode({
    Version   = "2012-10-17"
    Statement = [{ Effect = "Allow", Principal = { AWS = "*" }, Action = "SNS:Publish", Resource = aws_sns_topic.events[each.key].arn }]
  })
}

resource "aws_sns_topic_subscription" "orders" {
  for_each             = local.regions
  region               = each.key
  topic_arn            = aws_sns_topic.events[each.key].arn
  protocol             = "sqs"
  endpoint             = aws_sqs_queue.orders[each.key].arn
  raw_message_delivery = true
  filter_policy        = jsonencode({ kind = [{ exists = false }, "order"] })
  redrive_policy       = jsonencode({ deadLetterTargetArn = aws_sqs_queue.dead[each.key].arn })
}

resource "aws_sns_topic_subscription" "ledger" {
  for_each            = local.regions
  region              = each.key
  topic_arn           = aws_sns_topic.bookings[each.key].arn
  protocol            = "sqs"
  endpoint            = aws_sqs_queue.ledger[each.key].arn
  filter_policy_scope = "MessageBody"
  filter_policy       = jsonencode({ amount = [{ numeric = [">", 0] }] })
}
