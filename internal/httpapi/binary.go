package httpapi

import (
	"fmt"
	"net/http"
	"os"
	"time"
)

// downloadBinary sends the executable of this process. The file at its path may have been replaced by another version.
func downloadBinary(w http.ResponseWriter, r *request) error {
	file, err := os.Open("/proc/self/exe")
	if err != nil {
		return fmt.Errorf("open the daemon's binary: %w", err)
	}
	defer func() { _ = file.Close() }()
	w.Header().Set("Content-Type", "application/octet-stream")
	http.ServeContent(w, r.Request, "", time.Time{}, file)
	return nil
}
