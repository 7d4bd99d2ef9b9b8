// Package play generates the story of a seed, and plays a story in a world. It knows no features: each Area
// brings its own actions and checkers. See ../DESIGN.md.
package play
