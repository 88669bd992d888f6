/** The data is not corrupt, but was written by another release, in a format that this release cannot read. */
export class FormatError extends Error {
  constructor(what: string, format: number, expected: number) {
    super(
      `${what} has format ${format}, and this program reads format ${expected}. Another version has written it: start that one. Nothing is damaged.`,
    )
    this.name = 'FormatError'
  }
}
