// Package sqs tests the SQS protocol with unchanged clients: boto3, the SDKs for Go and JavaScript, sqs-consumer and Celery. Each
// client runs in its own process, and is configured only through AWS's environment variables. Start with trial_test.go.
// proxy_test.go runs all of the manual's configurations for nginx, also those that are not for SQS.
//
// The folder go is a separate module, so that AWS's SDK is no dependency of Waystation.
package sqs
