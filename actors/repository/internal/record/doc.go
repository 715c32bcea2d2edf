// Package record defines the keys and the values of a partition's state, and their encodings. It decides
// nothing, and neither reads nor writes the state: package repository does. Start with tables.go and
// keys.go. docs/internals/state-format.md describes the layouts.
//
// Every replica must write the same bytes, even if some nodes run an older build. So a stored number never
// changes its meaning. A new field is optional: a flag or a tag marks its presence, and it is written only
// once a certain feature level is active. The golden tests of package repository check the formats.
//
// A Decode method returns an error for a short record, an unknown version, or a value that would index
// past an array. It never panics.
package record
