// Makes calls with AWS's SDK for JavaScript. ../driver_test.go describes the protocol.
import process from "node:process";
import { createInterface } from "node:readline";

import * as sqs from "@aws-sdk/client-sqs";

const client = new sqs.SQSClient();
for await (const line of createInterface({ input: process.stdin })) {
  const call = JSON.parse(line);
  const answer = await client
    .send(new sqs[`${call.Action}Command`](call.Input))
    .catch((error) => ({ Error: String(error), Status: error.$metadata?.httpStatusCode }));
  process.stdout.write(`${JSON.stringify(answer)}\n`);
}
