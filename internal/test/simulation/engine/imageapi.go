package engine

import "net/http"

// routes registers the endpoints of images and builds.
func (s *imageStore) routes(*http.ServeMux) {}
