/** The slideshows of chapter 1, in which one server keeps one value, in memory or on a disk. */
import type { SlideshowFrame, SlideshowValue } from './frame.ts'
import {
  COMMON_MESSAGES,
  createSlideshowArrow,
  createSlideshowNode,
  SlideshowBuilder,
} from './slideshow-builder.ts'

interface OneServer {
  /** Whether the server also writes the value to its disk. */
  readonly durable: boolean
  memory: string | null
  disk: string | null
}

const valuesOf = ({ memory, disk, durable }: OneServer): readonly SlideshowValue[] => [
  { place: 'memory', value: memory },
  ...(durable ? [{ place: 'disk', value: disk }] : []),
]

/** A client writes, the server loses power, and the client reads. */
export function oneServerSlideshow({ durable }: { readonly durable: boolean }): readonly SlideshowFrame[] {
  const server: OneServer = { durable, memory: null, disk: null }
  const slideshow = new SlideshowBuilder([
    createSlideshowNode('client', 'client'),
    createSlideshowNode('server', 'server', { values: valuesOf(server) }),
  ])
  slideshow.draw('There is one server and one client. The data has no other copy.')

  const put = slideshow.call('client', 'put x = A', { f: 'put', key: 'x', value: 'A' })
  slideshow.draw('The client writes.', {
    arrows: [createSlideshowArrow('client', 'server', COMMON_MESSAGES.put('A'))],
  })

  server.memory = 'A'
  if (durable) server.disk = 'A'
  slideshow.change('server', { values: valuesOf(server) })
  slideshow.answer(put, {})
  slideshow.draw(
    durable
      ? 'The server writes to its disk, waits until the data is safe there, and only then answers.'
      : 'The server keeps the value in memory, and answers.',
    { arrows: [createSlideshowArrow('server', 'client', COMMON_MESSAGES.ok)] },
  )

  server.memory = null
  slideshow.change('server', { state: 'down', values: valuesOf(server) })
  slideshow.draw('The power fails. The content of the memory is lost.', { tone: 'bad' })

  const get = slideshow.call('client', 'get x', { f: 'get', key: 'x' })
  slideshow.draw(
    'The client reads, and gets no answer. With a single server, one failure stops the service.',
    {
      arrows: [createSlideshowArrow('client', 'server', COMMON_MESSAGES.get, 'lost')],
      tone: 'bad',
    },
  )

  server.memory = server.disk
  slideshow.change('server', { state: 'up', values: valuesOf(server) })
  slideshow.draw(
    durable
      ? 'The power returns. The server reads its disk.'
      : 'The power returns. The server starts with nothing.',
  )

  slideshow.answer(get, { found: server.memory === null ? null : { value: server.memory } })
  slideshow.draw(
    durable
      ? 'The client tries again, and finds its write. It had to wait until the server was back.'
      : 'The client tries again, and finds nothing, although its write was acknowledged.',
    {
      arrows: [
        createSlideshowArrow('client', 'server', COMMON_MESSAGES.get),
        createSlideshowArrow('server', 'client', COMMON_MESSAGES.got(server.memory)),
      ],
      tone: durable ? 'good' : 'bad',
    },
  )
  return slideshow.frames
}
