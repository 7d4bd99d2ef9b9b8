package target

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"path"
	"strings"
	"time"
)

// maxListPage limits the size of one page of an S3 listing, which has 1,000 names of at most 1 KiB each.
const maxListPage = 8 << 20

func (s *s3) open(ctx context.Context) error {
	_, err := s.listPage(ctx, url.Values{"prefix": {s.folder(".")}, "max-keys": {"1"}})
	return err
}

func (s *s3) put(ctx context.Context, name string, data []byte) error {
	resp, err := s.do(ctx, http.MethodPut, path.Join(s.prefix, name), nil, nil, data)
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

func (s *s3) get(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	header := http.Header{"Range": {fmt.Sprintf("bytes=%d-%d", offset, offset+length-1)}}
	resp, err := s.do(ctx, http.MethodGet, path.Join(s.prefix, name), nil, header, nil)
	if e, ok := errors.AsType[*s3Error](err); ok && e.status == http.StatusRequestedRangeNotSatisfiable {
		return nil, nil // the object ends before offset
	}
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if offset > 0 && resp.Header.Get("Content-Range") == "" {
		return nil, errors.New("the server ignores HTTP range requests: check the proxies in front of it")
	}
	var data []byte
	if resp.ContentLength >= 0 {
		data, err = readFull(ctx, resp.Body, min(length, resp.ContentLength))
	} else {
		data, err = io.ReadAll(io.LimitReader(limited{ctx, resp.Body}, length))
	}
	if err != nil {
		return nil, transient{err}
	}
	return data, nil
}

func (s *s3) delete(ctx context.Context, name string) error {
	resp, err := s.do(ctx, http.MethodDelete, path.Join(s.prefix, name), nil, nil, nil)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

func (s *s3) list(ctx context.Context, folder string) (objects []Object, _ error) {
	prefix := s.folder(folder)
	query := url.Values{"prefix": {prefix}, "delimiter": {"/"}}
	for {
		page, err := s.listPage(ctx, query)
		if err != nil {
			return nil, err
		}
		for _, c := range page.Contents {
			// S3 web consoles create a folder as an empty object with the folder's name. Skip that object.
			if name := strings.TrimPrefix(c.Key, prefix); name != "" {
				objects = append(objects, Object{Name: name, Size: c.Size, Modified: c.LastModified})
			}
		}
		for _, sub := range page.Folders {
			objects = append(objects, Object{Name: strings.TrimPrefix(sub, prefix)})
		}
		if !page.IsTruncated {
			return objects, nil
		}
		if next := page.NextContinuationToken; next == "" || next == query.Get("continuation-token") {
			return nil, errors.New("the server cannot continue a listing: it needs ListObjectsV2")
		}
		query.Set("continuation-token", page.NextContinuationToken)
	}
}

// folder returns the prefix of the keys in a folder.
func (s *s3) folder(name string) string {
	return strings.TrimPrefix(path.Join(s.prefix, name)+"/", "./")
}

type listPage struct {
	XMLName  xml.Name `xml:"ListBucketResult"`
	Contents []struct {
		Key          string
		Size         int64
		LastModified time.Time
	}
	Folders               []string `xml:"CommonPrefixes>Prefix"`
	IsTruncated           bool
	NextContinuationToken string
}

func (s *s3) listPage(ctx context.Context, query url.Values) (page listPage, _ error) {
	query.Set("list-type", "2")
	resp, err := s.do(ctx, http.MethodGet, "", query, nil, nil)
	if err != nil {
		return page, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxListPage))
	if err != nil {
		return page, transient{err}
	}
	if xml.Unmarshal(body, &page) != nil {
		return page, fmt.Errorf("%s does not answer like S3: check the endpoint", s.bucket.Host)
	}
	return page, nil
}
