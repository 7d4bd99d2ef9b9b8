package store

import (
	"errors"

	"go.uber.org/zap/zapcore"
)

// LogLevel returns the level at which a controller logs a failed Update. A write that fails because of a
// leader change is only a warning: this happens at every planned restart of a manager, and the next leader
// makes the same change again.
func LogLevel(err error) zapcore.Level {
	var notLeader interface{ Undone() }
	var unknown *UnknownOutcomeError
	if errors.As(err, &notLeader) || errors.As(err, &unknown) && unknown.LeaderChanged {
		return zapcore.WarnLevel
	}
	return zapcore.ErrorLevel
}
