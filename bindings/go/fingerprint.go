package porcupine

import (
	"hash/maphash"
	"math"
	"reflect"
	"unsafe"
)

// partsMax is the maximum number of values hashed into a fingerprint. All larger states share one fingerprint.
const partsMax = 100_000

var textSeed = maphash.MakeSeed()

// fingerprint computes a deep hash of a value, following pointers and including unexported fields.
func fingerprint(value any) uint64 {
	var walk contentWalk
	if hash := walk.hash(reflect.ValueOf(value)); walk.parts <= partsMax {
		return hash
	}
	return 0
}

// mix folds a number into a hash, using the SplitMix64 constants.
func mix(hash, number uint64) uint64 {
	hash = (hash*31 + number + 0x9e3779b97f4a7c15) * 0xbf58476d1ce4e5b9
	hash = (hash ^ hash>>27) * 0x94d049bb133111eb
	return hash ^ hash>>31
}

type contentWalk struct {
	parts int
	// The pointers on the path to the current value, used to detect cycles.
	path map[uintptr]bool
}

func (walk *contentWalk) hash(value reflect.Value) (hash uint64) {
	if walk.parts++; walk.parts > partsMax {
		return 0
	}
	switch kind := value.Kind(); {
	case kind == reflect.Bool && value.Bool():
		return 1
	case value.CanInt():
		return uint64(value.Int())
	case value.CanUint():
		return value.Uint()
	case value.CanFloat():
		return math.Float64bits(value.Float())
	case kind == reflect.String:
		return hashString(value.String())
	case kind == reflect.Interface:
		return walk.hash(value.Elem())
	case kind == reflect.Pointer:
		return walk.follow(value)
	case kind == reflect.Slice && isInteger(value.Type().Elem().Kind()):
		return hashIntegers(value)
	case kind == reflect.Slice || kind == reflect.Array:
		for index := 0; index < value.Len(); index++ {
			hash = mix(hash, walk.hash(value.Index(index)))
		}
	case kind == reflect.Struct:
		for index := 0; index < value.NumField(); index++ {
			hash = mix(hash, walk.hash(value.Field(index)))
		}
	case kind == reflect.Map:
		return walk.hashMap(value)
	}
	return hash
}

func hashString(text string) uint64 {
	var hash maphash.Hash
	hash.SetSeed(textSeed)
	hash.WriteString(text)
	return hash.Sum64()
}

func isInteger(kind reflect.Kind) bool {
	return reflect.Int <= kind && kind <= reflect.Uintptr
}

// hashIntegers hashes the memory of a slice of integers, which is much faster than reflecting on each element.
func hashIntegers(slice reflect.Value) uint64 {
	var hash maphash.Hash
	hash.SetSeed(textSeed)
	hash.Write(unsafe.Slice((*byte)(slice.UnsafePointer()), slice.Len()*int(slice.Type().Elem().Size())))
	return hash.Sum64()
}

func (walk *contentWalk) hashMap(value reflect.Value) (hash uint64) {
	// Reflection allocates for every entry, so the usual state of a key-value model bypasses it.
	if value.CanInterface() {
		if values, isStrings := value.Interface().(map[string]string); isStrings {
			for key, text := range values {
				hash += mix(hashString(key), hashString(text))
			}
			return hash
		}
	}
	for entry := value.MapRange(); entry.Next(); {
		hash += mix(mix(0, walk.hash(entry.Key())), walk.hash(entry.Value()))
	}
	return hash
}

func (walk *contentWalk) follow(pointer reflect.Value) uint64 {
	address := pointer.Pointer()
	if address == 0 || walk.path[address] {
		return 0
	}
	if walk.path == nil {
		walk.path = map[uintptr]bool{}
	}
	walk.path[address] = true
	defer delete(walk.path, address)
	return mix(1, walk.hash(pointer.Elem()))
}
