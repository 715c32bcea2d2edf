// Works on a queue with sqs-consumer. Its handler posts each batch to the test.
/* global fetch */
import process from "node:process";

import { Consumer } from "sqs-consumer";

const consumer = Consumer.create({
  queueUrl: process.argv[2],
  batchSize: 10,
  waitTimeSeconds: 2,
  visibilityTimeout: Number(process.argv[3]),
  heartbeatInterval: 1,
  authenticationErrorTimeout: 1000, // also the pause after a failed connection
  async handleMessageBatch(messages) {
    await (await fetch(process.env.HANDLER_URL, { method: "POST", body: JSON.stringify(messages) })).text();
    return messages;
  },
});
consumer.on("error", (error) => process.stderr.write(`${error}\n`));
consumer.start();
