package control

import (
	"shoal/internal/access"
	"shoal/internal/api"
)

// credentialKind returns what messages call a credential: client certificates are stored as tokens, too.
func credentialKind(t *api.Token) access.Means {
	if t.Certificate {
		return access.Certificate
	}
	return access.Token
}
