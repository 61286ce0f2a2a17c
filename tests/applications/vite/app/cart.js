export function show() {
  document.body.insertAdjacentHTML('beforeend', '<p id="loaded">release @RELEASE@</p>');
}
