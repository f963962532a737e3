# The terminal's own sixteen colours and its own background. NO_COLOR uses this theme, too.
# That background may be white, on which yellow and cyan cannot be read.
name: ansi-16
dark: true
ansi: true
colors:
  primary: ansi_blue
  secondary: ansi_cyan
  accent: ansi_magenta
  success: ansi_green
  warning: ansi_magenta
  error: ansi_red
  foreground: ansi_default
  background: ansi_default
  surface: ansi_default
  panel: ansi_default
  boost: ansi_default
roles:
  ok: ansi_green
  down: ansi_default
  unknown: ansi_default
  busy: ansi_bright_blue
  warning: ansi_magenta
  error: ansi_red
  muted: ansi_default
  mark: ansi_magenta
  write: ansi_magenta
  cursor: ansi_default
  address: ansi_bright_blue
  path: ansi_default
  word: ansi_default
  number: ansi_default
