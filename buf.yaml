version: v2
modules:
  - path: messages
  - path: internal/protocol
lint:
  use:
    - STANDARD
  except:
    # The outer contract names the enum values: NORMAL, HIGH, LOW, IDENTITY,
    # GZIP, ZSTD, DONE, RETRY, DEAD stand without their enum's name.
    - ENUM_VALUE_PREFIX
    # NORMAL and IDENTITY are the zero values on purpose: a packet that says
    # nothing of priority or encoding means just these.
    - ENUM_ZERO_VALUE_SUFFIX
    # The service is the product: clients see /waystation.v1.Waystation/Publish.
    - SERVICE_SUFFIX
  ignore:
    # KEDA dictates the names in this file.
    - internal/protocol/externalscaler
  ignore_only:
    # Cut streams the same records as Export, so one reader serves both.
    RPC_REQUEST_RESPONSE_UNIQUE: [internal/protocol/waystation/peer/v1/service.proto]
    RPC_RESPONSE_STANDARD_NAME: [internal/protocol/waystation/peer/v1/service.proto]
breaking:
  use:
    # Go code and JSON names are part of the contract, so FILE and not WIRE.
    - FILE
