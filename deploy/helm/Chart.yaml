apiVersion: v2
name: waystation
description: A replicated FIFO queue
type: application
version: 0.7.0
appVersion: "0.7.0"
kubeVersion: ">=1.27.0-0"
home: https://github.com/waystation/waystation
sources:
  - https://github.com/waystation/waystation
