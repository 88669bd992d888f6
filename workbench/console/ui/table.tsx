import type { LiveTable } from '../snapshot.ts'

/** Shows a table that the page's web server has sent. It scrolls if it is too wide or too long. */
export const Table = ({ head, rows }: LiveTable) => (
  <div class="live-table">
    <table>
      <thead>
        <tr>
          {head.map((name) => (
            <th key={name}>{name}</th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((row, rowIndex) => (
          <tr key={rowIndex}>
            {row.map((cell, i) => (
              <td key={head[i]}>{cell}</td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  </div>
)
