package api

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

const (
	// LoginLabel puts the cluster's login in front of a service's routes.
	LoginLabel = HTTPLabel + ".login"
	// LoginExceptLabel lists the paths that do not need that login.
	LoginExceptLabel = LoginLabel + ".except"
	// PrivatePreviewLabel has the PasswordHash of a preview environment that is not public. No spec has this label: the
	// leader adds it to the routing labels that it sends to nodes. A node that does not know it serves no route of the service.
	PrivatePreviewLabel = HTTPLabel + ".private-preview"
)

// PreviewUser is the user name that goes with the password of a preview environment.
const PreviewUser = "preview"

// AsksForLogin reports whether a service's labels turn on the cluster's login.
func AsksForLogin(labels map[string]string) bool {
	isOn, err := parse.Bool(strings.TrimSpace(labels[LoginLabel]))
	return err == nil && isOn
}

// PasswordHash returns the form in which nodes know the password of a preview environment. A fast hash is enough, because
// the password has 130 random bits.
func PasswordHash(password string) string {
	sum := sha256.Sum256([]byte(password))
	return hex.EncodeToString(sum[:])
}

// AppLogins is what a node needs to check the sessions of routes with a login, without asking a manager. It has no secrets.
type AppLogins struct {
	// Key is the public Ed25519 key of the managers, who sign the sessions.
	Key []byte `json:",omitempty"`
	// Stamps has one value for each token and each identity provider, in sorted order. A session is valid only while its
	// stamp is listed, and a stamp changes with the permissions behind it.
	Stamps []string `json:",omitempty"`
}

// Equal reports whether both values accept the same sessions.
func (a AppLogins) Equal(other AppLogins) bool {
	return bytes.Equal(a.Key, other.Key) && slices.Equal(a.Stamps, other.Stamps)
}
