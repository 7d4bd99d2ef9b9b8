package target

import (
	"shoal/internal/api"
	"shoal/internal/secret"
)

// ConfigOf returns the configuration for a target as the API describes it.
func ConfigOf(t api.BackupTarget) Config {
	return Config{
		URL:            t.URL,
		SSHKey:         secret.NewBytes([]byte(t.SSHKey.Reveal())),
		SSHHostKey:     t.SSHHostKey,
		S3Endpoint:     t.S3Endpoint,
		S3Region:       t.S3Region,
		S3Addressing:   t.S3Addressing,
		S3AccessKey:    t.S3AccessKey,
		S3SecretKey:    t.S3SecretKey,
		S3SessionToken: t.S3Token,
		CA:             []byte(t.Certificates),
	}
}
