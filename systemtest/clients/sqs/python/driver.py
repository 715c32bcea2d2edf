"""Makes calls with boto3. ../driver_test.go describes the protocol."""

import json
import sys

import boto3
from botocore import xform_name
from botocore.exceptions import BotoCoreError, ClientError

client = boto3.client("sqs")
for line in sys.stdin:
    call = json.loads(line)
    try:
        answer = getattr(client, xform_name(call["Action"]))(**call["Input"])
    except ClientError as error:
        answer = {"Error": str(error), "Status": error.response["ResponseMetadata"]["HTTPStatusCode"]}
    except BotoCoreError as error:
        answer = {"Error": str(error)}
    print(json.dumps(answer), flush=True)
