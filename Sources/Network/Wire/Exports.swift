// Programs use the generated messages and services through `import Wire`.
@_exported public import FlotillaProtos
