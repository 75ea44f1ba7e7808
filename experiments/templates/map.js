// A map of machines on a canvas: a square for each, chosen by a click or the arrow keys. Replays and the live page share it.

const darkScheme = matchMedia("(prefers-color-scheme: dark)");

// Lightness carries the value, so that the scale needs no colour vision.
function shade(share) {
  const value = Math.min(Math.max(share, 0), 1);
  return `hsl(210 70% ${darkScheme.matches ? 16 + 66 * value : 94 - 70 * value}%)`;
}

function drawLegend(canvas) {
  const pen = canvas.getContext("2d");
  for (let x = 0; x < canvas.width; x++) {
    pen.fillStyle = shade(x / (canvas.width - 1));
    pen.fillRect(x, 0, 1, canvas.height);
  }
}

const sortByValue = (rows, shares) => rows.sort((a, b) => (shares[b] ?? -1) - (shares[a] ?? -1));

class MachineMap {
  constructor(canvas, choose) {
    this.canvas = canvas;
    const chooseAt = (at) => at in this.rows && choose(this.rows[at]);
    canvas.addEventListener("click", (event) => {
      const [x, y] = [event.offsetX, event.offsetY].map((it) => Math.floor((it * devicePixelRatio) / this.size));
      if (x < this.columns) chooseAt(y * this.columns + x);
    });
    canvas.addEventListener("keydown", (event) => {
      const step = { ArrowLeft: -1, ArrowRight: 1, ArrowUp: -this.columns, ArrowDown: this.columns }[event.key];
      if (!step) return;
      event.preventDefault();
      chooseAt(this.chosenAt < 0 ? 0 : this.chosenAt + step);
    });
  }

  // `shares` has a value for each machine, or null if it is down; `rows` is their order.
  draw(shares, rows, chosen, isDrained = () => false) {
    const { canvas } = this;
    const width = Math.round(canvas.clientWidth * devicePixelRatio);
    // Twice as wide as high, but no higher than the room that a table below it leaves.
    const fits = Math.sqrt((width * Math.min(width / 2, 360 * devicePixelRatio)) / rows.length);
    const size = Math.max(4, Math.floor(Math.min(fits, 56 * devicePixelRatio)));
    const columns = Math.floor(width / size);
    Object.assign(this, { rows, size, columns, chosenAt: rows.indexOf(chosen) });
    Object.assign(canvas, { width, height: size * Math.ceil(rows.length / columns) });
    const pen = canvas.getContext("2d");
    const corner = (at) => [(at % columns) * size, Math.floor(at / columns) * size];
    const side = size > 4 ? size - 1 : size;
    const shades = Array.from({ length: 101 }, (_, it) => shade(it / 100));
    rows.forEach((row, at) => {
      const [x, y] = corner(at);
      const isDown = shares[row] === null;
      if (isDown) {
        pen.moveTo(x, y);
        pen.lineTo(x + side, y + side);
      } else {
        pen.fillStyle = shades[Math.min(Math.round(100 * shares[row]), 100)];
        pen.fillRect(x, y, side, side);
      }
      if (isDown || isDrained(row)) {
        pen.moveTo(x + side, y);
        pen.lineTo(x, y + side);
      }
    });
    Object.assign(pen, { strokeStyle: "#d55e00", lineWidth: 1.5 * devicePixelRatio });
    pen.stroke();
    pen.lineWidth = 3 * devicePixelRatio;
    if (this.chosenAt >= 0) pen.strokeRect(...corner(this.chosenAt), side, side);
  }
}
