package porcupine

import (
	"os"
	"path/filepath"
	"testing"
)

func TestAReportReplacesOnlyAReport(t *testing.T) {
	path := filepath.Join(t.TempDir(), "report.html")
	write := func() error { return VisualizePath(Model{}, LinearizationInfo{}, path) }
	if first, second := write(), write(); first != nil || second != nil {
		t.Fatal(first, second)
	}
	if err := os.WriteFile(path, []byte("mine"), 0o666); err != nil {
		t.Fatal(err)
	}
	err := write()
	if text, _ := os.ReadFile(path); err == nil || string(text) != "mine" {
		t.Fatal(err, len(text))
	}
}
