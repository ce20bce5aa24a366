// How the server's list of problems is displayed.

export const severityMarks = { error: "✕", warning: "▲", info: "●", ok: "✓" };

// The CSS class and the key in `severityMarks`.
export function style(problem) {
  return problem.severity === "warning" ? "warning" : "error";
}

// "underReplicated" becomes "under replicated".
export function label(problem) {
  return problem.kind.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
}
