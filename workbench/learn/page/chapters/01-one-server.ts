import { oneServerSlideshow } from '../slideshow/one-server.ts'
import type { Chapter } from './chapter.ts'

export const ONE_SERVER_CHAPTER: Chapter = {
  id: '01-one-server',
  number: 1,
  title: 'One server',
  summary: 'One copy of the data is simple and correct, until its machine fails.',
  question: {
    text: 'A client writes x = A, and the server answers ok. Then the power fails, and comes back. The client reads x. What does it find, if the server kept x in memory only?',
    choices: [
      'x = A, because the write was acknowledged',
      'an error, because the server knows that it has lost data',
      'nothing, as if x had never been written',
    ],
    answer: 2,
    picturedAt: 2,
    because:
      'The content of the memory is lost, and the server does not even know that there was any data. The acknowledgement was a promise that it could not keep.',
  },
  scenarios: [
    {
      kind: 'slideshow',
      id: 'memory',
      title: 'In memory',
      watch: ['What does the server have when it answers the write, and what after the power cut?'],
      outcome: 'The acknowledged write is lost: the read finds nothing.',
      frames: () => oneServerSlideshow({ durable: false }),
      expect: 'not-linearizable',
    },
    {
      kind: 'slideshow',
      id: 'disk',
      title: 'On a disk',
      watch: ['How long does the read wait?'],
      outcome: 'The read returns A, but only when the server is back.',
      frames: () => oneServerSlideshow({ durable: true }),
      expect: 'linearizable',
    },
  ],
}
