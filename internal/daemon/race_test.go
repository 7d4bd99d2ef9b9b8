//go:build race

package daemon

// raceDetector is true when the race detector is on, which skips the simulation tests. Before Go 1.27, a
// synctest bubble can crash under the race detector.
const raceDetector = true
