package registryauth

import "strings"

// ExpiredLogin explains an error for which IsExpired is true. It quotes nothing of the registry's answer, so callers
// with limited permissions may see it.
const ExpiredLogin = `the registry's authorization token has expired (a login to Amazon ECR lasts 12 hours): ` +
	`run "shoal registry login" again, and repeat that on a schedule`

// IsExpired reports whether the text of an error says that a login has expired. Engines pass on only the text of a
// registry's answer.
func IsExpired(text string) bool {
	return strings.Contains(strings.ToLower(text), "authorization token has expired")
}
