/** Tests how strings and numbers are written in replies. */
import { expect, test } from 'vitest'
import { formatDouble } from '../../../server/redis/resp/numbers.ts'
import { ReplyWriter } from '../../../server/redis/resp/reply-writer.ts'

test('bulk strings of every short length are written whole, also while the buffer grows', () => {
  const lengthMax = 1100
  const initialBufferBytes = 8
  // Neighbouring bytes differ, so that a copy from a wrong offset is noticed.
  const source = Buffer.from(Array.from({ length: lengthMax + 100 }, (_, i) => i % 251))
  for (let length = 0; length <= lengthMax; length++) {
    const reply = new ReplyWriter(initialBufferBytes)
    // Write the bytes from offset 3 on in three ways. `bulkOf` gets them as offset 2 of a view at offset 1.
    const part = source.subarray(3, 3 + length)
    reply.bulk(part)
    reply.bulkOf(source.subarray(1), 2, 2 + length)
    reply.text(part.toString('latin1'))
    reply.integer(-length)
    const bulk = `$${length}\r\n${part.toString('latin1')}\r\n`
    expect(reply.written.toString('latin1')).toBe(`${bulk.repeat(3)}:${-length}\r\n`)
  }
})

// Each row has a number, its significant digits, and the text that C prints with the format `%.<digits>g`.
test.each([
  [-0, 17, '-0'],
  [0, 14, '0'],
  [1500, 17, '1500'],
  [1500, 2, '1.5e+03'],
  [-0.25, 17, '-0.25'],
  [0.1, 17, '0.10000000000000001'],
  [0.1, 14, '0.1'],
  [99.99999, 3, '100'],
  [1e16, 17, '10000000000000000'],
  [1e17, 17, '1e+17'],
  [0.00001, 17, '1.0000000000000001e-05'],
  // C rounds a tie to the even digit.
  [2.5, 1, '2'],
  [-0.125, 2, '-0.12'],
  [0.375, 2, '0.38'],
  [2 ** 50 + 0.25, 17, '1125899906842624.2'],
])('%d is printed with %d digits as %s, like printf does', (number, precision, text) => {
  expect(formatDouble(number, precision)).toBe(text)
})
