// Package actorstest holds shared test helpers for the actors packages: synctest bubbles with audits (bubble.go),
// assertions and fixtures. It does not import the actors packages, so that their internal tests can use it. Only
// tests import it.
package actorstest
