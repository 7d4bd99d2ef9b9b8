package doctor

import (
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// verifications shows when the restore of each stack from a target has last been proved, and warns about failures.
func (f *findings) verifications(target api.FullBackupStatus, now time.Time) {
	s := target.Verification
	if s == nil {
		return
	}
	again := `fix the cause, then run "shoal backup verify ` + target.Target + `"`
	if s.Error != "" && s.Every > 0 {
		f.warn(CheckBackup, target.Target, "the last verification did not finish: "+oneLine(s.Error), again)
	}
	for _, v := range s.Stacks {
		text := "the restore of stack " + v.Stack + " was verified " + formatDuration(now.Sub(v.At)) + " ago: " + string(v.Result)
		switch {
		case v.Result.HasPassed():
			f.ok(CheckBackup, target.Target, text+" in "+formatDuration(v.Duration))
			continue
		case !v.PassedAt.IsZero():
			text += " (last passed " + formatDuration(now.Sub(v.PassedAt)) + " ago)"
		}
		f.warn(CheckBackup, target.Target, text+": "+oneLine(strings.Join(v.Problems, "; ")), again)
	}
}
