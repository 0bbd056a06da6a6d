package porcupine

import (
	"fmt"
	"math"
	"reflect"
	"sort"
	"strconv"
	"strings"
	"unicode/utf8"
)

// nestingMax is the maximum nesting depth of a value. It also stops the recursion on cyclic values.
const nestingMax = 32

// invalidBytes is the first of 256 private-use code points that represent invalid UTF-8 bytes in a string.
const invalidBytes = 0x10fe00

// appendValue writes a value as JSON. Unlike encoding/json, it keeps unexported fields and invalid UTF-8, so that different
// values stay different. A []byte is encoded as a string, and pointers are dereferenced.
func appendValue(line []byte, value any) ([]byte, error) {
	return appendReflected(line, reflect.ValueOf(value), 0)
}

func appendReflected(line []byte, value reflect.Value, depth int) ([]byte, error) {
	switch kind := value.Kind(); {
	case depth > nestingMax:
		return nil, fmt.Errorf("a value is nested more than %d levels deep; use a simpler one", nestingMax)
	case kind == reflect.Invalid:
		return append(line, "null"...), nil
	case kind == reflect.Bool:
		return strconv.AppendBool(line, value.Bool()), nil
	case value.CanInt():
		return strconv.AppendInt(line, value.Int(), 10), nil
	case value.CanUint():
		return strconv.AppendUint(line, value.Uint(), 10), nil
	case value.CanFloat() && !math.IsNaN(value.Float()) && !math.IsInf(value.Float(), 0):
		return strconv.AppendFloat(line, value.Float(), 'g', -1, 64), nil
	case kind == reflect.String:
		return appendText(line, value.String()), nil
	case kind == reflect.Interface || kind == reflect.Pointer:
		return appendReflected(line, value.Elem(), depth+1)
	case kind == reflect.Slice && value.Type().Elem().Kind() == reflect.Uint8:
		if value.IsNil() {
			return append(line, "null"...), nil
		}
		return appendText(line, string(value.Bytes())), nil
	case kind == reflect.Slice || kind == reflect.Array:
		return appendItems(line, value.Len(), value.Index, depth)
	case kind == reflect.Struct:
		return appendStruct(line, value, depth)
	case kind == reflect.Map:
		return appendMap(line, value, depth)
	}
	return nil, fmt.Errorf("a built-in model cannot compare the %s %v; use a string, a number or a collection", value.Type(), value)
}

func appendItems(line []byte, count int, item func(int) reflect.Value, depth int) (_ []byte, err error) {
	line = append(line, '[')
	for index := 0; index < count; index++ {
		if index > 0 {
			line = append(line, ',')
		}
		if line, err = appendReflected(line, item(index), depth+1); err != nil {
			return nil, err
		}
	}
	return append(line, ']'), nil
}

func appendStruct(line []byte, value reflect.Value, depth int) (_ []byte, err error) {
	line = append(line, '{')
	for index := 0; index < value.NumField(); index++ {
		if index > 0 {
			line = append(line, ',')
		}
		line = append(appendText(line, value.Type().Field(index).Name), ':')
		if line, err = appendReflected(line, value.Field(index), depth+1); err != nil {
			return nil, err
		}
	}
	return append(line, '}'), nil
}

// appendMap encodes a map as a sorted list of pairs, which is how Squall represents maps.
func appendMap(line []byte, value reflect.Value, depth int) ([]byte, error) {
	pairs := make([]string, 0, value.Len())
	for entry := value.MapRange(); entry.Next(); {
		parts := [2]reflect.Value{entry.Key(), entry.Value()}
		pair, err := appendItems(nil, 2, func(index int) reflect.Value { return parts[index] }, depth)
		if err != nil {
			return nil, err
		}
		pairs = append(pairs, string(pair))
	}
	sort.Strings(pairs)
	return append(line, "["+strings.Join(pairs, ",")+"]"...), nil
}

func appendText(line []byte, text string) []byte {
	return append(appendEscaped(append(line, '"'), text), '"')
}

// appendEscaped appends the content of a JSON string.
func appendEscaped(line []byte, text string) []byte {
	// The text before copied is already in the line.
	copied := 0
	for at, character := range text {
		switch {
		case character == utf8.RuneError && !strings.HasPrefix(text[at:], string(utf8.RuneError)):
			line = utf8.AppendRune(append(line, text[copied:at]...), invalidBytes+rune(text[at]))
		case character == '"' || character == '\\':
			line = append(append(line, text[copied:at]...), '\\', byte(character))
		case character < ' ':
			line = append(append(line, text[copied:at]...), fmt.Sprintf(`\u%04x`, character)...)
		default:
			continue
		}
		copied = at + 1
	}
	return append(line, text[copied:]...)
}
