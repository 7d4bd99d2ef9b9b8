package api

import (
	"strings"

	"shoal/internal/secret"
)

// BackupTarget is a directory, an SSH host or an S3 bucket, with what it takes to get in.
type BackupTarget struct {
	URL          string
	SSHKey       secret.Value `json:",omitzero"`
	SSHHostKey   string       `json:",omitempty"`
	S3Endpoint   string       `json:",omitempty"`
	S3Region     string       `json:",omitempty"`
	S3AccessKey  string       `json:",omitempty"`
	S3SecretKey  secret.Value `json:",omitzero"`
	S3Token      secret.Value `json:",omitzero"`
	Certificates string       `json:",omitempty"` // PEM: the roots of an endpoint with a private authority
	// S3Addressing is empty if the endpoint decides. Any other value needs FeatureDataSafety.
	S3Addressing S3Addressing `json:",omitempty"`
}

// S3Addressing says where the URLs of requests have the name of the bucket.
type S3Addressing string

// The styles of addressing a bucket.
const (
	S3PathStyle     S3Addressing = "path"    // https://endpoint/bucket/key
	S3VirtualHosted S3Addressing = "virtual" // https://bucket.endpoint/key
)

// ScheduleWarnings returns what a user must know who schedules backups to the target.
func (t BackupTarget) ScheduleWarnings() []string {
	if t.S3Token.IsZero() {
		return nil
	}
	return []string{
		"the schedule uses temporary credentials (AWS_SESSION_TOKEN), which shoal cannot renew: " +
			"its backups will fail once they expire, at AWS after 36 hours at most. " +
			"Run the command again with the TARGET and an access key that does not expire, and without AWS_SESSION_TOKEN",
	}
}

// HasPassword reports whether the URL of a target has one before its host.
func HasPassword(url string) bool {
	_, rest, isURL := strings.Cut(url, "://")
	if !isURL {
		rest = url
	}
	user, _, found := strings.Cut(rest, "@")
	return found && strings.Contains(user, ":") && !strings.HasPrefix(user, "/")
}
