package target

import (
	"encoding/xml"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/retryafter"
)

// s3Error is an error response from an S3 server.
type s3Error struct {
	Code, Message string
	Region        string // the bucket's region, if it differs from the configured region

	status     int
	retryAfter time.Duration
	temporary  bool // the request was signed with temporary credentials
}

// failure returns the error for an unsuccessful S3 response.
func (s *s3) failure(resp *http.Response) error {
	e := &s3Error{
		Region:     resp.Header.Get("X-Amz-Bucket-Region"),
		status:     resp.StatusCode,
		retryAfter: retryafter.Delay(resp.Header, time.Now()),
		temporary:  s.credentials.SessionToken != "",
	}
	// if the response has no body, the error still has the HTTP status
	_ = xml.NewDecoder(io.LimitReader(resp.Body, 64<<10)).Decode(e)
	if e.Region == s.region {
		e.Region = ""
	}
	switch e.status {
	case 408, 429, 500, 502, 503, 504:
		return transient{e}
	}
	switch e.Code {
	case "RequestTimeout", "OperationAborted", "BadDigest":
		return transient{e}
	}
	return e
}

func (e *s3Error) Is(err error) bool {
	return err == fs.ErrNotExist && e.Code == "NoSuchKey" || err == fs.ErrPermission && e.Code == "AccessDenied"
}

func (e *s3Error) Error() string {
	const renew = "run the command again with the TARGET and new credentials; a schedule needs an access key without AWS_SESSION_TOKEN"
	if e.Region != "" {
		return fmt.Sprintf("the bucket is in region %.40q: give that region", e.Region)
	}
	switch e.Code {
	case "":
		return fmt.Sprintf("the server answers %d %s", e.status, http.StatusText(e.status))
	case "NoSuchBucket":
		return "the bucket does not exist: create it"
	case "ExpiredToken", "TokenRefreshRequired", "SecurityTokenExpired":
		return "the temporary credentials have expired: " + renew
	case "InvalidToken", "InvalidTokenId", "InvalidSecurityToken":
		return "the session token is invalid or has expired: " + renew
	case "InvalidAccessKeyId", "SignatureDoesNotMatch":
		// A server may forget a temporary access key once it has expired.
		if e.temporary && e.Code == "InvalidAccessKeyId" {
			return "the temporary credentials are wrong or have expired: " + renew
		}
		return "the server refuses the credentials (" + e.Code + "): check the access key and the secret key"
	case "RequestTimeTooSkewed":
		return "the server rejects the request because this node's clock is wrong: set the clock"
	case "SecondLevelDomainForbidden", "PathStyleDomainForbidden", "VirtualHostDomainRequired", "InvalidPathAccess":
		return "the server requires the bucket in the host name (" + e.Code + "): add --s3-addressing virtual"
	case "ObjectLockedByBucketPolicy", "RetentionPolicyNotMet", "FileImmutable":
		return "a retention rule of the bucket forbids this (" + e.Code + "): " +
			"shoal must be able to delete its lock files and old backups; use Object Lock with versioning instead"
	case "InvalidObjectState":
		return "the object is in an archive storage class: restore it at the provider, and remove the lifecycle rule that archives backups"
	}
	return fmt.Sprintf("the server answers %.40q: %.200q", e.Code, e.Message)
}
