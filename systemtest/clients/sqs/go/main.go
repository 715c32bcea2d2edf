// Command driver makes calls with AWS's SDK for Go. ../driver_test.go describes the protocol.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"os"

	"github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/sqs"
)

func main() {
	if err := run(); !errors.Is(err, io.EOF) {
		log.Fatal(err)
	}
}

func run() error {
	cfg, err := config.LoadDefaultConfig(context.Background())
	if err != nil {
		return err
	}
	client := sqs.NewFromConfig(cfg)
	actions := map[string]func([]byte) (any, error){
		"CreateQueue":                  action(client.CreateQueue),
		"GetQueueAttributes":           action(client.GetQueueAttributes),
		"SendMessage":                  action(client.SendMessage),
		"SendMessageBatch":             action(client.SendMessageBatch),
		"ReceiveMessage":               action(client.ReceiveMessage),
		"ChangeMessageVisibilityBatch": action(client.ChangeMessageVisibilityBatch),
		"DeleteMessageBatch":           action(client.DeleteMessageBatch),
	}
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var call struct {
			Action string
			Input  json.RawMessage
		}
		if err := in.Decode(&call); err != nil {
			return err
		}
		if err := out.Encode(answer(actions[call.Action](call.Input))); err != nil {
			return err
		}
	}
}

func action[In, Out any](method func(context.Context, *In, ...func(*sqs.Options)) (*Out, error)) func([]byte) (any, error) {
	return func(text []byte) (any, error) {
		var input In
		if err := json.Unmarshal(text, &input); err != nil {
			return nil, err
		}
		return method(context.Background(), &input)
	}
}

func answer(output any, err error) any {
	if err == nil {
		return output
	}
	failure := map[string]any{"Error": err.Error()}
	if response, ok := errors.AsType[*http.ResponseError](err); ok {
		failure["Status"] = response.HTTPStatusCode()
	}
	return failure
}
