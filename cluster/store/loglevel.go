package store

import (
	"errors"

	"go.uber.org/zap/zapcore"
)

// LogLevel returns the level at which a controller logs a failed Update. A write that meets a change of leaders is
// no error: that happens at every planned restart of a manager, and the next leader plans the same change again.
func LogLevel(err error) zapcore.Level {
	var notLeader interface{ Undone() }
	var unknown *UnknownOutcomeError
	if errors.As(err, &notLeader) || errors.As(err, &unknown) && unknown.LeaderChanged {
		return zapcore.WarnLevel
	}
	return zapcore.ErrorLevel
}
