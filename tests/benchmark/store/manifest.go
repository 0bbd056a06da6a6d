// The manifest lists the data files. A file is durable before it is listed, and is removed only once it is not listed.

package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
)

const (
	manifestFile     = "MANIFEST"
	segmentExtension = ".segment"
	tableExtension   = ".table"
)

type manifest struct {
	Sealed     []string // the tables and full segments, with the oldest data first
	Active     string   // the segment that receives writes
	LastNumber int
}

func (m *manifest) newName(extension string) string {
	m.LastNumber++
	return fmt.Sprintf("%06d%s", m.LastNumber, extension)
}

// files returns the data files, with the oldest data first.
func (m *manifest) files() []string {
	names := append([]string{}, m.Sealed...)
	return append(names, m.Active)
}

// load reads the manifest, and reports whether it exists.
func (m *manifest) load() bool {
	contents, err := os.ReadFile(manifestFile)
	if os.IsNotExist(err) {
		return false
	}
	exitOnError(err)
	exitOnError(json.Unmarshal(contents, m))
	return true
}

func (m *manifest) save() {
	contents, err := json.Marshal(m)
	exitOnError(err)
	// The names of new files must be durable before the manifest is.
	exitOnError(syncPath("."))
	replace(manifestFile, manifestFile+".new", contents)
}

func (m *manifest) removeUnlistedFiles() {
	isListed := map[string]bool{}
	for _, name := range m.files() {
		isListed[name] = true
	}
	entries, err := os.ReadDir(".")
	exitOnError(err)
	for _, entry := range entries {
		extension := filepath.Ext(entry.Name())
		if (extension == segmentExtension || extension == tableExtension) && !isListed[entry.Name()] {
			exitOnError(os.Remove(entry.Name()))
		}
	}
}
