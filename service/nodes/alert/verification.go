package alert

import (
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

const kindBackupVerify = "backup-verify"

// verificationConditions returns the alert for the failed verifications at a target. Without a schedule, the command has
// shown the result already, and nothing would resolve the alert.
func verificationConditions(target api.FullBackupStatus) (all []condition) {
	s := target.Verification
	if s == nil || s.Every == 0 {
		return nil
	}
	if s.Error != "" {
		all = withTarget(all, alert(kindBackupVerify, target.Target, "the backups at "+target.Target+" cannot be verified", s.Error, "backup ls"), "")
	}
	for _, failed := range s.Failures() {
		summary := "the verification of the backup of stack " + failed.Stack + " has not passed: " + string(failed.Result)
		all = withTarget(all, alert(kindBackupVerify, target.Target, summary, strings.Join(failed.Problems, "; "), "backup ls"), failed.Stack)
	}
	return all
}

// isVerificationCopy reports whether a stack or an object belongs to the temporary copy of a verification, which has its own alert.
func isVerificationCopy(v *store.View, name string) bool {
	for t := range v.FullBackupTargets.All() {
		if t.Verification != nil && t.Verification.Copy != "" && strings.HasPrefix(name+"_", t.Verification.Copy+"_") {
			return true
		}
	}
	return false
}
