// Package mcp tests `waystation mcp` and /mcp with the clients of the official SDKs for Go, TypeScript and Python. Each
// client runs in its own process. A test writes calls to that process, and the client makes them: see driver_test.go.
package mcp
