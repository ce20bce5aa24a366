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

// Each problem once. Those that another one causes become its `effects`, with one line for each text.
export function causes(problems) {
  return problems.filter((problem) => !problem.causedBy).map((cause) => {
    const subjects = new Map();
    for (const { causedBy, subject, problem } of problems) {
      if (causedBy === cause.subject && cause.kind === "hostDown") subjects.set(problem, [...subjects.get(problem) ?? [], subject]);
    }
    return { ...cause, effects: [...subjects].map(([text, names]) => `${names.join(", ")}: ${text}`) };
  });
}
