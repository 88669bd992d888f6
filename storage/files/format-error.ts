/** The data is not damaged, but another version of Catenary wrote it in a format that we cannot read. */
export class FormatError extends Error {
  /** @param what - names the data in the message, such as "log segment 00000001.wal". */
  constructor(what: string, foundFormat: number, expectedFormat: number) {
    super(
      `${what} has format ${foundFormat}, and this program reads format ${expectedFormat}. Another version has written it: start that one. Nothing is damaged.`,
    )
    this.name = 'FormatError'
  }
}
