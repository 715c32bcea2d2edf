package provider

import "regexp"

// A format describes the responses of one provider's API.
type format struct {
	// url matches the paths that only this API has, and sharedURL the paths that a user's own service may have too.
	url, sharedURL *regexp.Regexp
	// errorURL matches the paths at which an error with a message is this API's, if url and sharedURL do not match them all.
	errorURL *regexp.Regexp
	// marks recognise an answer or any of its events. They must not match a user's own service.
	marks signs

	// ends are the signs of success. If choices is set, a reason for every choice is one too.
	ends signs
	// content is a sign of success in an answer that is one complete JSON object. Some servers give such an answer no reason.
	content signs
	// choices names the array of alternative answers. The paths in reasons then begin at its elements.
	choices string
	// reasons say why the model stopped. Every reason that good does not list is a failure.
	reasons []path
	// good lists reasons in lower case, and so does filtered: the reasons for which the provider withholds the answer.
	good, filtered string
	// failed recognises an error event, and blocked a prompt that the provider refuses to answer.
	failed, blocked signs

	// errorMarks recognise the body of an error status.
	errorMarks signs
	// statuses lists the 4xx statuses that are no rejection in this API, beyond those of ReadError.
	statuses map[int]Cause
	// errors override the status. Gateways pass them on inside other formats, so they apply to every response.
	errors []errorRule
	// delayHeader has a delay in milliseconds, and resetHeader the Unix time at which a rate limit ends. They too apply to every response.
	delayHeader, resetHeader string

	counts counts
}

// An errorRule matches an error's codes, or the start of its message. The rest of a message may quote the packet.
type errorRule struct {
	cause Cause
	text  *regexp.Regexp
}

func errorIs(cause Cause, text string) errorRule {
	return errorRule{cause, regexp.MustCompile(`(?i)^(` + text + `)`)}
}

// counts names the fields with token counts, with spaces between the names.
type counts struct {
	within               string // the objects that contain counts, directly or nested
	input, output, total string
	cached               string // the part of the input that was read from a cache
}

// formats lists the known formats. The first one whose marks match an answer applies to all of that answer.
var formats = []*format{
	{ // OpenAI's chat and text completions and embeddings, and the many servers that copy them
		url: regexp.MustCompile(`/chat/completions$|/v1/(completions|embeddings)$`),
		marks: newSigns("object=chat.completion|chat.completion.chunk|text_completion", "choices.*.finish_reason",
			"choices.*.delta.role|content|reasoning_content|tool_calls"),
		ends:    newSigns(dataField + "=" + StreamEnd),
		content: newSigns("choices.*.message.content|tool_calls|function_call=*", "choices.*.text=*"),
		choices: "choices", reasons: []path{newPath("finish_reason")},
		good: "stop length tool_calls function_call " + // other servers use the remaining names
			"eos eos_token stop_sequence end_turn complete max_tokens model_length tool_call tool_use",
		filtered:    "content_filter",
		failed:      newSigns("choices.*.error=*"),
		delayHeader: "Retry-After-Ms",
		errors: []errorRule{
			errorIs(TooLarge, `request.too.large|this model's maximum context length|context_length_exceeded`), // the first has the status 429
			errorIs(Limited, `insufficient_quota|billing_(hard_limit_reached|not_active)`),
			errorIs(Unavailable, `invalid_api_key|incorrect api key provided|account_deactivated`),
		},
		counts: counts{
			within: "usage x_groq prompt_tokens_details", input: "prompt_tokens", output: "completion_tokens", total: "total_tokens",
			cached: "cached_tokens prompt_cache_hit_tokens",
		},
	},
	{ // OpenAI's responses
		url:   regexp.MustCompile(`/v1/responses$`),
		marks: newSigns("type|:event=response.created|response.output_text.delta|response.completed|response.incomplete", "object=response status output"),
		ends: newSigns("type|:event=response.completed|response.incomplete", "object=response status=completed|incomplete",
			"object=response background=true status=queued|in_progress"), // the sender has asked only for the response's id
		reasons: []path{newPath("incomplete_details.reason"), newPath("response.incomplete_details.reason")},
		good:    "max_output_tokens max_tokens max_messages steered", filtered: "content_filter",
		failed: newSigns("type|:event=response.failed"),
		counts: counts{within: "response usage input_tokens_details", input: "input_tokens", output: "output_tokens", total: "total_tokens", cached: "cached_tokens"},
	},
	{ // Anthropic's messages
		sharedURL: regexp.MustCompile(`/v1/messages$`),
		marks:     newSigns("type|:event=message_start|content_block_delta", "type=message role=assistant stop_reason"),
		ends:      newSigns("type|:event=message_stop", "type=message stop_reason=*"),
		content:   newSigns("type=message content=*"),
		reasons:   []path{newPath("stop_reason"), newPath("delta.stop_reason")},
		good:      "end_turn max_tokens stop_sequence tool_use pause_turn compaction model_context_window_exceeded", filtered: "refusal",
		errors: []errorRule{
			errorIs(TooLarge, `(the )?(prompt|input) is too (long|large)`),
			errorIs(Limited, `your credit balance is too low|you have reached your specified .*usage limits|billing_error|overloaded_error`),
			errorIs(Unavailable, `(authentication|permission|not_found)_error$|this organization has been disabled`),
		},
		counts: counts{within: "message usage", input: "input_tokens", output: "output_tokens"}, // see also usage.add
	},
	{ // Google's Gemini
		url:     regexp.MustCompile(`:(streamG|g)enerateContent$`),
		marks:   newSigns("candidates.*.content.parts", "candidates.*.finishReason", "promptFeedback.blockReason", "usageMetadata modelVersion responseId"),
		choices: "candidates", reasons: []path{newPath("finishReason")},
		good:       "stop max_tokens continuation",
		filtered:   "safety recitation language blocklist prohibited_content spii escalation model_armor image_safety image_prohibited_content image_recitation",
		blocked:    newSigns("promptFeedback.blockReason=*"),
		errorMarks: newSigns("error.code error.status error.message"),
		statuses:   map[int]Cause{499: Unclear},
		errors: []errorRule{
			errorIs(Unavailable, `api_key_\w+$|api key (expired|not valid|not found)|user location is not supported|gemini api free tier is not available`), // with the status 400
			errorIs(Unavailable, `pup_limited_disabled$`), // a reason: the account is suspended
		},
		counts: counts{
			within: "usageMetadata", input: "promptTokenCount", output: "candidatesTokenCount", total: "totalTokenCount", cached: "cachedContentTokenCount",
		},
	},
	{ // Cohere's chat, in versions 1 and 2
		sharedURL: regexp.MustCompile(`/v2/chat$`),
		errorURL:  regexp.MustCompile(`/v[12]/(chat|embed|rerank|classify|generate|summarize)$`),
		marks: newSigns("type|:event=message-start|content-delta|message-end",
			"event_type=stream-start|text-generation|stream-end generation_id|text|finish_reason",
			"finish_reason=COMPLETE|STOP_SEQUENCE|MAX_TOKENS|TOOL_CALL|ERROR|ERROR_TOXIC|ERROR_LIMIT|USER_CANCEL|TIMEOUT message|text|usage",
			"finish_reason usage|meta.billed_units|tokens.output_tokens"),
		ends:    newSigns("type|:event=message-end", "finish_reason=*"),
		reasons: []path{newPath("finish_reason"), newPath("delta.finish_reason")},
		good:    "complete stop_sequence max_tokens tool_call", filtered: "error_toxic error_limit",
		statuses:    map[int]Cause{499: Unclear},
		resetHeader: "X-Ratelimit-Reset",
		counts:      counts{within: "delta response usage meta billed_units", input: "input_tokens", output: "output_tokens", cached: "cached_tokens"},
	},
	{ // Ollama's chat and generate
		sharedURL: regexp.MustCompile(`/api/(chat|generate)$`),
		marks:     newSigns("model done=true|false message.role", "model done=true|false response created_at"),
		ends:      newSigns("done=true"),
		reasons:   []path{newPath("done_reason")}, good: "stop length load unload",
		counts: counts{input: "prompt_eval_count", output: "eval_count"},
	},
	{ // llama.cpp's own API
		marks: newSigns("tokens_predicted stop=true|false"),
		ends:  newSigns("stop=true"),
		errors: []errorRule{ // these may have the status 500
			errorIs(TooLarge, `exceed_context_size_error|(the |your )?(request|input|prompt)[\w ()]{0,30} (exceeds|is longer than) the [\w' ]{0,20}context`),
		},
		counts: counts{within: "timings", input: "tokens_evaluated prompt_n", output: "tokens_predicted predicted_n"},
	},
	{ // Amazon Bedrock's Converse. The name of a stream's event is the only field of its document.
		url: regexp.MustCompile(`/model/.+/converse(-stream)?$`),
		marks: newSigns(":event=messageStart|contentBlockStart|contentBlockDelta|contentBlockStop|messageStop", "messageStart.role",
			":event=metadata metadata.usage", "output.message.role stopReason", "output.message.role metrics.latencyMs"),
		ends:    newSigns("messageStop.stopReason=*", "stopReason=*"),
		reasons: []path{newPath("stopReason"), newPath("messageStop.stopReason")},
		good: "end_turn tool_use max_tokens stop_sequence model_context_window_exceeded " +
			"guardrail_intervened", // the answer is the text that the guardrail's owner has chosen
		filtered:    "content_filtered",
		errorMarks:  newSigns(headerField + "." + awsErrorHeader),
		statuses:    map[int]Cause{424: Unclear}, // the model has failed
		delayHeader: "X-Amz-Retry-After",
		errors: []errorRule{ // AWS's SDKs retry most of these whatever their status is
			errorIs(Limited, `(Throttling|Throttled|RequestThrottled|TooManyRequests|ServiceQuotaExceeded|LimitExceeded|RequestLimitExceeded)(Exception)?$`),
			errorIs(Unavailable, `(ServiceUnavailable|ExpiredToken|UnrecognizedClient|InvalidSignature|IncompleteSignature|AccessDenied)Exception$|RequestExpired$`),
			errorIs(Unclear, `(RequestTimeout|PriorRequestNotComplete)(Exception)?$`),
		},
		counts: counts{within: "metadata usage", input: "inputTokens", output: "outputTokens", total: "totalTokens", cached: "cacheReadInputTokens"},
	},
	{ // Amazon Bedrock's InvokeModel, if the model's own format is none of the above
		url:   regexp.MustCompile(`/model/.+/invoke-with-response-stream$`),
		marks: newSigns(":event=chunk :header.x-amzn-bedrock-content-type"),
		ends:  newSigns("amazon-bedrock-invocationMetrics", "stop_reason|completionReason=*", "outputs.*.stop_reason=*"),
		counts: counts{
			within: ":header amazon-bedrock-invocationMetrics",
			input:  "inputTokenCount x-amzn-bedrock-input-token-count", output: "outputTokenCount x-amzn-bedrock-output-token-count",
		},
	},
}

// anyError recognises an error event in any stream, also in that of a user's own service.
var anyError = newSigns("type|:event=error|response.failed", "error=*")

// A stream is billed from its first output or token count. An announcement has no output, and a chat's chunk may have none.
var (
	announcement = newSigns("type|:event=ping|response.created|response.queued|response.in_progress|message_start|message-start|messageStart",
		"event_type=stream-start", dataField)
	chunkOutput = newSigns("choices.*.text|message|finish_reason=*",
		"choices.*.delta.content|reasoning|reasoning_content|refusal|tool_calls|function_call|audio=*")
)

// noReason lists what some servers send as the reason while the model is still writing.
const noReason = "null finish_reason_unspecified"

// These patterns classify an error inside a 2xx response, which has no HTTP status of its own.
var (
	limitedCode  = regexp.MustCompile(`(?i)^(402|429|503|529|rate_?limit\w*|too_many_requests|resource_exhausted|\w*overloaded)$`)
	rejectedCode = regexp.MustCompile(`(?i)^(400|413|422|invalid_(request\w*|prompt|argument)|validation\w*|content_(filter|policy_violation))$`)
	crashText    = regexp.MustCompile(`(?i)engine|background loop|out of memory|cuda error`) // vLLM reports these crashes with status 400
)
