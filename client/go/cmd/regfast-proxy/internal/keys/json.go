// SPDX-License-Identifier: MIT

package keys

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// jsonKey returns the string or integer at a path such as "params.room".
func jsonKey(value []byte, path string) (key string, err error) {
	if len(value) > 0 && !json.Valid(value) {
		return "", errors.New("the body is not JSON")
	}
	for name := range strings.SplitSeq(path, ".") {
		value, err = jsonField(value, name)
		if value == nil {
			return "", err
		}
	}
	if number, err := strconv.ParseInt(string(value), 10, 64); err == nil {
		return strconv.FormatInt(number, 10), nil
	}
	if err := json.Unmarshal(value, &key); err != nil {
		return "", errors.New("expected a string or an integer")
	}
	return key, nil
}

// jsonField returns nil unless the value is an object with this field.
func jsonField(object []byte, name string) (found json.RawMessage, err error) {
	// An array may be a batch of calls, each with a key of its own.
	if bytes.HasPrefix(bytes.TrimSpace(object), []byte("[")) {
		return nil, errors.New("expected a JSON object, and not an array")
	}
	decoder := newDecoder(object)
	err = eachField(decoder, func(field string) error {
		switch {
		case !strings.EqualFold(field, name):
			return skipValue(decoder)
		case found != nil:
			return errRepeated
		case field != name:
			// Some parsers ignore the case of names.
			return errOtherSpelling
		}
		return decoder.Decode(&found)
	})
	if err != nil && err != errNoObject {
		return nil, err
	}
	return found, nil
}

// maxElements bounds the CPU time for one body. An element that is read by itself costs far more than its bytes
// do within a skipped value.
const maxElements = 4096

var (
	errNoObject        = errors.New("expected a JSON object")
	errTooManyElements = fmt.Errorf("its JSON object has more than %d fields", maxElements)
)

// A boundedDecoder counts the fields and array elements that are visited.
type boundedDecoder struct {
	*json.Decoder
	elements int
}

func newDecoder(text []byte) *boundedDecoder {
	return &boundedDecoder{Decoder: json.NewDecoder(bytes.NewReader(text))}
}

// eachField reads an object up to the first error. visit must read the field's value.
func eachField(decoder *boundedDecoder, visit func(name string) error) error {
	if first, _ := decoder.Token(); first != json.Delim('{') {
		return errNoObject
	}
	return eachElement(decoder, func() error {
		token, err := decoder.Token()
		if err != nil {
			return err
		}
		name, _ := token.(string)
		return visit(name)
	})
}

// eachElement reads the rest of an open array or object, up to the first error. visit must read one element.
func eachElement(decoder *boundedDecoder, visit func() error) error {
	for decoder.More() {
		decoder.elements++
		if decoder.elements > maxElements {
			return errTooManyElements
		}
		if err := visit(); err != nil {
			return err
		}
	}
	_, err := decoder.Token()
	return err
}

func skipValue(decoder *boundedDecoder) error { return decoder.Decode(new(json.RawMessage)) }
