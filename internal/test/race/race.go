// Package race helps tests that also run under the race detector.
package race
