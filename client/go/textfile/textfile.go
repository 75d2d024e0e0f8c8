// SPDX-License-Identifier: MIT

// Package textfile reads the small files that users give to the library, for programs such as regfast-proxy
// whose own files should follow the same rules.
// Errors name the file, and never show its contents.
package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
)

const (
	maxSize       = 1 << 20
	byteOrderMark = "\ufeff"
)

// ErrNotText refuses a file with a NUL byte.
var ErrNotText = errors.New("not UTF-8 text: it contains a NUL byte, as UTF-16 does. Save it as UTF-8")

// Read returns a text file of at most 1 MiB, without a leading UTF-8 byte order mark.
func Read(path string) ([]byte, error) {
	data, err := ReadBytes(path)
	if bytes.IndexByte(data, 0) >= 0 {
		return nil, fmt.Errorf("%s: %w", path, ErrNotText)
	}
	return bytes.TrimPrefix(data, []byte(byteOrderMark)), err
}

// ReadBytes returns a file of at most 1 MiB unchanged.
func ReadBytes(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, maxSize+1))
	if len(data) > maxSize {
		return nil, fmt.Errorf("%s: larger than the limit of 1 MiB; check the path", path)
	}
	return data, err
}
