// Package fakemodel has responses of model providers, for tests. Most llama.cpp and Ollama responses are
// shortened real responses. The others follow the providers' SDKs, their sources and public bug reports.
package fakemodel

import (
	"cmp"
	"io"
	"net/http"
)

// Response is a handler that always gives the same response.
type Response struct {
	Status     int
	Type, Body string
	Reason     string // text that the worker's error must contain
}

// ServeHTTP implements http.Handler. Like a real provider, it answers HEAD even during an outage.
func (r Response) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	if req.Method == http.MethodHead {
		w.WriteHeader(http.StatusMethodNotAllowed)
		return
	}
	w.Header().Set("Content-Type", cmp.Or(r.Type, "application/json"))
	w.WriteHeader(r.Status)
	_, _ = io.WriteString(w, r.Body)
}

const (
	sse, ndjson = "text/event-stream; charset=utf-8", "application/x-ndjson"
	chat        = `data: {"choices":[{"delta":{"content":"event: error"},"finish_reason":null}],"error":null}` + "\n\n"
	done        = "data: [DONE]\n\n"
	message     = "event: message_start\n" + `data: {"type":"message_start"}` + "\n\n" + `data: {"type":"content_block_delta","delta":{"text":"a"}}` + "\n\n"
	response    = "event: response.created\n" + `data: {"type":"response.created","response":{"error":null}}` + "\n\n" + `data: {"type":"response.output_text.delta","delta":"a"}` + "\n\n"
	ollama      = `{"model":"s","created_at":"2026-01-01T00:00:00Z","response":"Yes","done":false}` + "\n"
	llama       = `data: {"content":" is","stop":false,"tokens_predicted":1}` + "\n\n"
	gemini      = `data: {"candidates":[{"content":{"parts":[{"text":"Yes"}],"role":"model"}}]}` + "\r\n\r\n"
	overloaded  = `{"type":"error","error":{"type":"overloaded_error","message":"Overloaded"}}`
	cacheFull   = `{"code":500,"message":"Context size has been exceeded.","type":"server_error"}`
	cut         = "before its last event"
)

// Complete is a set of successful responses.
var Complete = map[string]Response{
	"chat":              {200, sse, ": keep-alive\n\n" + chat + done, ""},
	"chat without DONE": {200, sse, chat + `data: {"choices":[{"finish_reason":"length"}]}`, ""},
	"Anthropic":         {200, sse, message + "event: message_stop\n" + `data: {"type":"message_stop"}` + "\n\n", ""},
	"OpenAI responses":  {200, sse, response + `data: {"type":"response.completed"}` + "\n\n", ""},
	"Ollama":            {200, ndjson, ollama + `{"model":"s","done":true}` + "\n", ""},
	"llama.cpp":         {200, sse, llama + `data: {"stop":true,"tokens_predicted":2}` + "\n\n", ""},
	"Gemini":            {200, sse, gemini + `data: {"candidates":[{"finishReason":"STOP"}]}` + "\r\n\r\n", ""},
	"other events":      {200, sse, "data: an error\n\n", ""},
	"a linter's lines":  {200, ndjson, `{"file":"a.go","type":"error","error":"unused","done":false}` + "\n", ""},
	"no stream":         {200, "", `{"error":"a verdict"}`, ""},
}

// FailedStreams has streamed responses that fail although their HTTP status is 200.
var FailedStreams = map[string]Response{
	"Anthropic":           {200, sse, message + "event: error\ndata: " + overloaded + "\n\n", "Overloaded"},
	"OpenAI responses":    {200, sse, response + `data: {"type":"response.failed","response":{"error":{"code":"server_error"}}}` + "\n\n", "server_error"},
	"vLLM":                {200, sse, chat + `data: {"error":{"message":"engine is dead","type":"BadRequestError","code":400}}` + "\n\n" + done, "engine is dead"},
	"vLLM abort":          {200, sse, chat + `data: {"choices":[{"finish_reason":"abort"}]}` + "\n\n" + done, "abort"},
	"llama.cpp":           {200, sse, chat + `data: {"error":` + cacheFull + "}\n\n", "Context size"},
	"llama.cpp messages":  {200, sse, message + "event: error\ndata: " + cacheFull + "\n\n", "Context size"},
	"older llama.cpp":     {200, sse, chat + "error: " + cacheFull + "\n\n" + done, "Context size"},
	"Ollama":              {200, ndjson, ollama + `{"error":"an error was encountered while running the model"}` + "\n", "running the model"},
	"several data lines":  {200, sse, chat + "data:{\"error\":\ndata:\"split\"}\n\n" + done, "split"},
	"cut chat":            {200, sse, chat, cut},
	"cut second choice":   {200, sse, chat + `data: {"choices":[{"index":1,"finish_reason":"stop"}]}` + "\n\n", cut},
	"cut Gemini":          {200, sse, gemini, cut},
	"cut message":         {200, sse, message, cut},
	"cut response":        {200, sse, response, cut},
	"cut Ollama":          {200, ndjson, ollama, cut},
	"cut llama.cpp":       {200, sse, llama, cut},
	"cut, without a type": {200, "text/plain", chat, cut},
	"only a comment":      {200, sse, ": keep-alive\n\n", cut},
}

// Outages is a set of error responses that a provider gives regardless of the request.
var Outages = map[string]Response{
	"Anthropic overload": {529, "", overloaded, "Overloaded"},
	"Anthropic credit":   {400, "", `{"type":"error","error":{"type":"invalid_request_error","message":"Your credit balance is too low to access the Anthropic API."}}`, "credit balance"},
	"OpenAI credit":      {429, "", `{"error":{"message":"You exceeded your current quota","type":"insufficient_quota","code":"insufficient_quota"}}`, "quota"},
	"OpenAI failure":     {500, "", `{"error":{"message":"The server had an error","type":"server_error","code":null}}`, "had an error"},
	"payment":            {402, "", "", "402"},
	"llama.cpp loading":  {503, "", `{"error":{"code":503,"message":"Loading model","type":"unavailable_error"}}`, "Loading"},
	"Ollama no model":    {404, "", `{"error":"model 'no' not found"}`, "not found"},
}

// TooLarge is a set of error responses. Each says that the request is so large that it can never succeed.
var TooLarge = map[string]Response{
	"OpenAI":          {429, "", `{"error":{"message":"Request too large for gpt-4o on tokens per min (TPM): Limit 30000, Requested 38324.","type":"tokens","code":"rate_limit_exceeded"}}`, "Requested 38324"},
	"llama.cpp batch": {500, "", `{"error":{"code":500,"message":"input is too large to process. increase the physical batch size","type":"server_error"}}`, "batch size"},
	"llama.cpp":       {400, "", `{"error":{"code":400,"message":"request (3521 tokens) exceeds the available context size","type":"exceed_context_size_error"}}`, "3521 tokens"},
}
