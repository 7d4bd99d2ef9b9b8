// Package badinput creates the errors for invalid requests. Each error has two texts: the message for the caller, which
// quotes the invalid value, and a reason for the audit log, which leaves out all values that may be secrets.
package badinput

import (
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// Public marks an argument of Errorf that is certainly not a secret.
type Public string

type inputError struct {
	message  string
	redacted string
}

func (e *inputError) Error() string { return e.message }
func (e *inputError) Unwrap() error { return errdefs.ErrInvalidArgument }

// Errorf returns an error of the kind errdefs.ErrInvalidArgument. Text from the caller belongs in args, never in format.
func Errorf(format string, args ...any) error {
	shown := make([]any, len(args))
	for i, arg := range args {
		shown[i] = redact(arg)
	}
	return &inputError{message: fmt.Sprintf(format, args...), redacted: fmt.Sprintf(format, shown...)}
}

// Reason says why a request was invalid, without text that the caller has sent.
func Reason(err error) string {
	if reason := redactError(err); strings.Trim(reason, ".: ") != "" {
		return "invalid request: " + reason
	}
	return "invalid request"
}

const omitted = "..."

var (
	settingName  = lazyregexp.New(`^shoal\.[a-z0-9.-]+$`)
	settingError = lazyregexp.New(`^label "?(shoal\.[a-z0-9.-]+)`)
)

// redact returns what the audit log shows for an argument: numbers, durations and the names of shoal's labels are kept.
func redact(arg any) any {
	switch arg := arg.(type) {
	case Public:
		return arg
	case error:
		return redactError(arg)
	case string:
		if settingName().MatchString(arg) {
			return arg
		}
	}
	if v := reflect.ValueOf(arg); v.CanInt() || v.CanUint() || v.CanFloat() || v.Kind() == reflect.Bool {
		return arg
	}
	return omitted
}

func redactError(err error) string {
	var input *inputError
	if errors.As(err, &input) {
		return input.redacted
	}
	if match := settingError().FindStringSubmatch(err.Error()); match != nil {
		return "label " + match[1] + " is unknown or has an invalid value"
	}
	return omitted
}
