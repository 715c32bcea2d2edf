// Package tokens tests issuers, rules, the sign-in and declared keys on a production-like cluster. A stand-in plays the issuer.
// `make login-test` uses a real one, and a browser.
package tokens
