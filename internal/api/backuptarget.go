package api

import "strings"

// BackupTarget is a directory, an SSH host or an S3 bucket, with what it takes to get in.
type BackupTarget struct {
	URL          string
	SSHKey       string `json:",omitempty"`
	SSHHostKey   string `json:",omitempty"`
	S3Endpoint   string `json:",omitempty"`
	S3Region     string `json:",omitempty"`
	S3AccessKey  string `json:",omitempty"`
	S3SecretKey  string `json:",omitempty"`
	S3Token      string `json:",omitempty"`
	Certificates string `json:",omitempty"` // PEM: the roots of an endpoint with a private authority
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
