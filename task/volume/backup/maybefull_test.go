package backup

import (
	"errors"
	"fmt"
	"syscall"
	"testing"
)

func TestMayBeFullIgnoresNames(t *testing.T) {
	for cause, want := range map[error]bool{
		syscall.EACCES:                   false,
		errors.New("connection refused"): false,
		syscall.ENOSPC:                   true,
		errors.New(`the server answers "QuotaExceeded"`): true,
		errors.New(`sftp: "Failure" (SSH_FX_FAILURE)`):   true,
	} {
		err := writeError{fmt.Errorf("target s3://bucket: %w", fmt.Errorf("write quota_db/packs/1: %w", cause))}
		if got := MayBeFull(fmt.Errorf("back up: %w", err)); got != want {
			t.Errorf("%v: got %v", err, got)
		}
	}
}
