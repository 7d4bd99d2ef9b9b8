package hookapi

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"
)

const (
	secretPrefix = "whsec_"
	// maxAge is how far the time in a signature may be from this node's.
	maxAge = 5 * time.Minute
)

// Verify returns an error unless a request is from somebody who knows a secret. A signature decides if there is one.
// The body is only hashed: a call says no more than "look now", so a repeated one does no harm.
func Verify(r *http.Request, secret string, now time.Time) error {
	if signatures := r.Header.Values("Webhook-Signature"); len(signatures) > 0 { // GitLab's signing token
		return verifyStandard(r, strings.Join(signatures, " "), secret, now)
	}
	for _, name := range []string{"X-Hub-Signature-256", "X-Gitea-Signature", "X-Forgejo-Signature"} {
		// Gitea sends the headers without a value if it has no secret.
		if signature := strings.TrimPrefix(r.Header.Get(name), "sha256="); signature != "" {
			sum, err := sumOf(hmac.New(sha256.New, []byte(secret)), r.Body)
			if err == nil && !same(hex.EncodeToString(sum), strings.ToLower(signature)) {
				err = wrong(name)
			}
			return err
		}
	}
	for _, shown := range [][2]string{
		{"X-Gitlab-Token", r.Header.Get("X-Gitlab-Token")},
		{"Authorization", strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")}, // Harbor sends it as it was typed
		{"?token=", r.URL.Query().Get("token")},                                         // Docker Hub can do no more
	} {
		switch token := strings.TrimSpace(shown[1]); {
		case token == "":
		case same(secret, token):
			return nil
		default:
			return wrong(shown[0])
		}
	}
	return errors.New(`the call has no signature and no secret: give the sender the secret that "shoal hook create" has printed`)
}

// verifyStandard checks a signature of Standard Webhooks.
func verifyStandard(r *http.Request, signatures, secret string, now time.Time) error {
	stamp := r.Header.Get("Webhook-Timestamp")
	key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(secret, secretPrefix))
	if err != nil {
		return err
	}
	sum, err := sumOf(hmac.New(sha256.New, key), io.MultiReader(strings.NewReader(r.Header.Get("Webhook-Id")+"."+stamp+"."), r.Body))
	if err != nil {
		return err
	}
	for signature := range strings.FieldsSeq(signatures) {
		if !same("v1,"+base64.StdEncoding.EncodeToString(sum), signature) {
			continue
		}
		if seconds, err := strconv.ParseInt(stamp, 10, 64); err != nil || now.Sub(time.Unix(seconds, 0)).Abs() > maxAge {
			return fmt.Errorf("the call was signed more than %.0f minutes from now: is a clock wrong?", maxAge.Minutes())
		}
		return nil
	}
	return wrong("Webhook-Signature")
}

func sumOf(h hash.Hash, body io.Reader) ([]byte, error) {
	if _, err := io.Copy(h, body); err != nil {
		return nil, fmt.Errorf("read the call: %w", err)
	}
	return h.Sum(nil), nil
}

func same(a, b string) bool { return hmac.Equal([]byte(a), []byte(b)) }

func wrong(field string) error { return errors.New(field + " does not match the webhook's secret") }
