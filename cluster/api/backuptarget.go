package api

import (
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// BackupTarget is a destination for backups, together with its credentials. It is a directory, an SSH host or
// an S3 bucket.
type BackupTarget struct {
	URL          string
	SSHKey       secret.Value `json:",omitzero"`
	SSHHostKey   string       `json:",omitempty"`
	S3Endpoint   string       `json:",omitempty"`
	S3Region     string       `json:",omitempty"`
	S3AccessKey  string       `json:",omitempty"`
	S3SecretKey  secret.Value `json:",omitzero"`
	S3Token      secret.Value `json:",omitzero"`
	Certificates string       `json:",omitempty"` // root CA certificates in PEM format, for an endpoint that uses a private CA
	// S3Addressing says whether the bucket name goes in the URL's path or host name. If the field is empty,
	// the style is derived from the endpoint.
	S3Addressing S3Addressing `json:",omitempty"`
}

// S3Addressing says whether S3 request URLs have the bucket name in the path or in the host name.
type S3Addressing string

// The styles of addressing a bucket.
const (
	S3PathStyle     S3Addressing = "path"    // https://endpoint/bucket/key
	S3VirtualHosted S3Addressing = "virtual" // https://bucket.endpoint/key
)

// ScheduleWarnings returns the warnings to show to a user who schedules backups to this target.
func (t BackupTarget) ScheduleWarnings() []string {
	if t.S3Token.IsZero() {
		return nil
	}
	return []string{
		"the backup schedule uses temporary credentials (AWS_SESSION_TOKEN), which shoal cannot renew: " +
			"scheduled backups will fail once the credentials expire, which at AWS is after 36 hours at most. " +
			"Run the command again with the TARGET and an access key that does not expire, and without AWS_SESSION_TOKEN",
	}
}

// HasPassword reports whether the URL of a backup target contains a password before the host.
func HasPassword(url string) bool {
	_, rest, isURL := strings.Cut(url, "://")
	if !isURL {
		rest = url
	}
	user, _, found := strings.Cut(rest, "@")
	return found && strings.Contains(user, ":") && !strings.HasPrefix(user, "/")
}
